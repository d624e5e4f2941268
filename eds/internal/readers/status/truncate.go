package status

import (
	"fmt"

	"github.com/rollcall-fleet/rollcall/client"
)

// maxListedPerCause is the number of problems of one kind that are listed individually under one cause.
const maxListedPerCause = 20

// overflowSummaries holds, for each kind, the text that follows "N more" when there are too many problems to list, and
// the command that shows them all.
var overflowSummaries = map[Kind]struct{ what, command string }{
	KindZoneDown:          {"zones are down or cut off", "rollcall hosts"},
	KindMachineDown:       {"machines have no endpoint that is up", "rollcall hosts"},
	KindVersionDown:       {"versions have no endpoint that is up", "rollcall hosts"},
	KindDrained:           {"drains leave services without endpoints", "rollcall overrides"},
	KindRampStopped:       {"ramps were taken back or paused", "rollcall services"},
	KindClientNACK:        {"Envoys refuse an update", "rollcall clients"},
	KindClientBehind:      {"Envoys have not acknowledged an update", "rollcall clients"},
	KindClientDenied:      {"Envoys ask for services that they may not have", "rollcall clients"},
	KindHTTPS:             {"problems of certificates are in the logs of Envoys", ""},
	KindLying:             {"endpoints fail all requests while their health checks pass", "rollcall hosts"},
	KindPartition:         {"endpoints fail the requests of one zone alone", "rollcall hosts"},
	KindFile:              {"changed files cannot be used", ""},
	KindEmpty:             {"services for which Envoys ask have no endpoint in service", "rollcall services"},
	KindGuarded:           {"services are guarded", "rollcall guards"},
	KindSplit:             {"services do not share their requests as they should", "rollcall services"},
	KindRefused:           {"services have refused members", "rollcall members"},
	KindRouteConflict:     {"routes are claimed by services that do not get them", "rollcall routes"},
	KindDNSNameTaken:      {"services are not in DNS, where others have their names", "rollcall services"},
	KindPinned:            {"services have lists of operators with endpoints that do not answer", "rollcall overrides"},
	KindPartialLoss:       {"services have lost a third of their endpoints or more", "rollcall services"},
	KindFailing:           {"services fail many requests", "rollcall services"},
	KindServerUnreachable: {"EDS servers do not answer this one", "rollcall members"},
	KindServerDisagrees:   {"EDS servers give their Envoys other endpoints", "rollcall status -o json"},
	KindClockSkew:         {"EDS servers have clocks that are off", "rollcall status -o json"},
}

// problemGroup identifies the problems that have the same kind and the same cause, which may be empty.
type problemGroup struct{ kind, because string }

func (g problemGroup) limit() int {
	if g.because != "" {
		return maxListedPerCause
	}
	return maxListedPerKind
}

// truncateProblems keeps the first few problems of each group and replaces the rest with one summary that counts them.
// Problems caused by an omitted problem are omitted too. The list must already be in sortByCause order.
func truncateProblems(list []client.Finding) (listed []client.Finding) {
	var overflowing []problemGroup
	counted, omitted := make(map[problemGroup]int), make(map[string]bool)
	for _, f := range list {
		if omitted[f.Because] {
			continue
		}
		g := problemGroup{f.Kind, f.Because}
		if counted[g]++; counted[g] <= g.limit() || overflowSummaries[Kind(f.Kind)].what == "" {
			listed = append(listed, f)
			continue
		}
		if omitted[keyOf(&f)] = true; counted[g] == g.limit()+1 {
			overflowing = append(overflowing, g)
		}
	}
	for _, g := range overflowing {
		summary := overflowSummaries[Kind(g.kind)]
		listed = append(listed, client.Finding{Kind: g.kind, Because: g.because, Text: fmt.Sprintf("%d more %s", counted[g]-g.limit(), summary.what), Command: summary.command})
	}
	return listed
}

// isOverflowSummary reports whether f is an "N more" summary made by truncateProblems.
func isOverflowSummary(f *client.Finding) bool { return f.Service == "" && f.Name == "" }
