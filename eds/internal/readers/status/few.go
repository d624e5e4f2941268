package status

import (
	"fmt"

	"github.com/rollcall-fleet/rollcall/client"
)

// maxListedPerCause is the number of problems of one kind that are listed individually under one cause.
const maxCaused = 20

// overflowSummaries holds, for each kind, the text that follows "N more" when there are too many problems to list, and
// the command that shows them all.
var many = map[Kind]struct{ what, command string }{
	Zone:      {"zones are down or cut off", "rollcall hosts"},
	Machine:   {"machines have no endpoint that is up", "rollcall hosts"},
	Version:   {"versions have no endpoint that is up", "rollcall hosts"},
	Drained:   {"drains leave services without endpoints", "rollcall overrides"},
	TakenBack: {"ramps were taken back or paused", "rollcall services"},
	Refusing:  {"Envoys refuse an update", "rollcall clients"},
	Behind:    {"Envoys have not acknowledged an update", "rollcall clients"},
	Denied:    {"Envoys ask for services that they may not have", "rollcall clients"},
	HTTPS:     {"problems of certificates are in the logs of Envoys", ""},
	Lying:     {"endpoints fail all requests while their health checks pass", "rollcall hosts"},
	Partition: {"endpoints fail the requests of one zone alone", "rollcall hosts"},
	File:      {"changed files cannot be used", ""},
	Empty:     {"services for which Envoys ask have no endpoint in service", "rollcall services"},
	Guarded:   {"services are guarded", "rollcall guards"},
	Split:     {"services do not share their requests as they should", "rollcall services"},
	Refused:   {"services have refused members", "rollcall members"},
	Conflict:  {"routes are claimed by services that do not get them", "rollcall routes"},
	NameTaken: {"services are not in DNS, where others have their names", "rollcall services"},
	Pinned:    {"services have lists of operators with endpoints that do not answer", "rollcall overrides"},
	Part:      {"services have lost a third of their endpoints or more", "rollcall services"},
	Failing:   {"services fail many requests", "rollcall services"},
	Silent:    {"EDS servers do not answer this one", "rollcall members"},
	Disagrees: {"EDS servers give their Envoys other endpoints", "rollcall status -o json"},
	Clock:     {"EDS servers have clocks that are off", "rollcall status -o json"},
}

// problemGroup identifies the problems that have the same kind and the same cause, which may be empty.
type group struct{ kind, because string }

func (g group) most() int {
	if g.because != "" {
		return maxCaused
	}
	return maxNamed
}

// truncateProblems keeps the first few problems of each group and replaces the rest with one summary that counts them.
// Problems caused by an omitted problem are omitted too. The list must already be in sortByCause order.
func few(list []client.Finding) (named []client.Finding) {
	var long []group
	counted, unnamed := make(map[group]int), make(map[string]bool)
	for _, f := range list {
		if unnamed[f.Because] {
			continue
		}
		g := group{f.Kind, f.Because}
		if counted[g]++; counted[g] <= g.most() || many[Kind(f.Kind)].what == "" {
			named = append(named, f)
			continue
		}
		if unnamed[keyOf(&f)] = true; counted[g] == g.most()+1 {
			long = append(long, g)
		}
	}
	for _, g := range long {
		words := many[Kind(g.kind)]
		named = append(named, client.Finding{Kind: g.kind, Because: g.because, Text: fmt.Sprintf("%d more %s", counted[g]-g.most(), words.what), Command: words.command})
	}
	return named
}

// isOverflowSummary reports whether f is an "N more" summary made by truncateProblems.
func isRest(f *client.Finding) bool { return f.Service == "" && f.Name == "" }
