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
	KindMachineDown:       {"machines have all their endpoints down", "rollcall hosts"},
	KindUnconfirmed:       {"machines have endpoints that no agent has confirmed", "rollcall members"},
	KindDrainMissed:       {"drained machines are back in service under another name", "rollcall overrides"},
	KindAgentLost:         {"machines have lost their agent", "rollcall members"},
	KindCrashLoop:         {"applications are in a crash loop", "rollcall hosts"},
	KindEngineLost:        {"agents have lost their container engine", ""},
	KindVersionDown:       {"versions have all their endpoints down", "rollcall hosts"},
	KindDrained:           {"drains leave services without endpoints", "rollcall overrides"},
	KindRampStopped:       {"ramps were rolled back or paused", "rollcall services"},
	KindEnvoyFailing:      {"Envoys keep exiting or cannot accept connections", "rollcall clients"},
	KindClientCutOff:      {"Envoys are cut off", ""},
	KindMachineExpiring:   {"machines in use have a certificate that expires soon or has expired", "rollcall machines"},
	KindClientNACK:        {"Envoys rejected an update", "rollcall clients"},
	KindClientBehind:      {"Envoys have not acknowledged an update", "rollcall clients"},
	KindClientDenied:      {"Envoys ask for services that they are not allowed to read", "rollcall clients"},
	KindClonedMachine:     {"machines share their key with a copy", "rollcall machines"},
	KindExposed:           {"Envoys or EDS servers may expose internal services", "rollcall clients"},
	KindEdgeCert:          {"certificate problems are listed in the Envoy logs", ""},
	KindSiteCert:          {"hosts have a problem with their automatic certificate", "rollcall certs list"},
	KindFailsRequests:     {"endpoints fail all requests even though their health checks pass", "rollcall hosts"},
	KindStalled:           {"endpoints finish no requests even though their health checks pass", "rollcall hosts"},
	KindPartition:         {"endpoints fail requests from one zone only", "rollcall hosts"},
	KindFile:              {"changed files could not be reloaded", ""},
	KindEmpty:             {"services that Envoys ask for have no endpoint in service", "rollcall services"},
	KindGuarded:           {"services have unresponsive endpoints that the guard keeps in service", "rollcall guards"},
	KindSplit:             {"services are not splitting traffic as configured", "rollcall services"},
	KindRefused:           {"services have rejected members", "rollcall members"},
	KindRouteConflict:     {"route claims were not granted", "rollcall routes"},
	KindDNSNameTaken:      {"services are missing from DNS because their names collide", "rollcall services"},
	KindPinned:            {"services are pinned to endpoints that are down", "rollcall overrides"},
	KindPartialLoss:       {"services have lost a third of their endpoints or more", "rollcall services"},
	KindFailing:           {"services have a high error rate", "rollcall services"},
	KindServerUnreachable: {"EDS servers are unreachable from this server", "rollcall members"},
	KindServerDisagrees:   {"EDS servers send their Envoys different endpoints", "rollcall status -o json"},
	KindClockSkew:         {"EDS servers have clock skew", "rollcall status -o json"},

	KindRegistrationRejected: {"rejected registrations are listed in the log", ""},
	KindServiceReplaced:      {"services were replaced by another service at their address", "rollcall services"},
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
	counted := make(map[problemGroup]int)
	omitted := make(map[string]bool) // By the key of the finding.
	for _, f := range list {
		if omitted[f.Because] {
			continue
		}
		g := problemGroup{f.Kind, f.Because}
		counted[g]++
		if counted[g] <= g.limit() || overflowSummaries[Kind(f.Kind)].what == "" {
			listed = append(listed, f)
			continue
		}
		omitted[keyOf(&f)] = true
		if counted[g] == g.limit()+1 {
			overflowing = append(overflowing, g)
		}
	}
	for _, g := range overflowing {
		summary := overflowSummaries[Kind(g.kind)]
		listed = append(listed, client.Finding{
			Kind:    g.kind,
			Because: g.because,
			Text:    fmt.Sprintf("%d more %s", counted[g]-g.limit(), summary.what),
			Command: summary.command,
		})
	}
	return listed
}

// isOverflowSummary reports whether f is an "N more" summary made by truncateProblems. It is also true for the few
// kinds of findings that never have a service or a name, such as KindIsolated.
func isOverflowSummary(f *client.Finding) bool { return f.Service == "" && f.Name == "" }
