package status

import (
	"net/netip"
	"strings"

	"github.com/rollcall-fleet/rollcall/client"
	"github.com/rollcall-fleet/rollcall/eds/internal/finding"
)

// annotate fills in the fields of a finished finding that follow from its others. It runs after the merge, so that the
// findings of every server get them.
func annotate(f *client.Finding, isProblem bool) {
	if f.Symptom == "" { // A 0.10.0 server sends only the text.
		f.Symptom, f.Advice = f.Text, ""
	}
	f.Machine = machineOfFinding(f)
	if isProblem {
		f.Harm = harmOf(f)
	}
	if f.Dismiss.Kind != "" {
		f.CanLast = finding.Lookup(f.Dismiss.Kind).DismissalCanLast
		f.ETag = occurrenceTag(f.Since)
	}
}

// machineOfFinding returns the name or the IP address of the machine that f is about, or "".
func machineOfFinding(f *client.Finding) string {
	switch finding.Kind(f.Kind) {
	case finding.KindMachineDown, finding.KindAddressDown, finding.KindAgentLost, finding.KindEngineLost, finding.KindUnconfirmed,
		finding.KindCallsDown, finding.KindMachineExpiring, finding.KindClonedMachine:
		return f.Name
	case finding.KindServerUnreachable, finding.KindServerAway, finding.KindEnvoyFailing, finding.KindClientCutOff:
		// The name ends with an address, as in 10.0.0.7:7946 or edge@10.0.0.7:443.
		address := f.Name[strings.LastIndex(f.Name, "@")+1:]
		if withPort, err := netip.ParseAddrPort(address); err == nil {
			return withPort.Addr().String()
		}
		return address
	default:
		return ""
	}
}

// isAboutDownEndpoints reports whether a note is about endpoints that are down.
func isAboutDownEndpoints(note client.Seen) bool {
	switch finding.Kind(note.Kind) {
	case finding.KindPartialLoss, finding.KindZoneDown, finding.KindMachineDown, finding.KindVersionDown:
		return true
	default:
		return false
	}
}
