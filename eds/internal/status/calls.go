package status

import (
	"fmt"

	"github.com/rollcall-fleet/rollcall/client"
	"github.com/rollcall-fleet/rollcall/eds/internal/finding"
)

// checkCalls reports the machines on which the Envoy of rollcall init --calls is down. That is only a note while the outage is
// short. The machine need not have endpoints, because a caller such as a queue worker registers none.
func (s *statusBuilder) checkCalls(in Input) {
	notes := 0
	for _, a := range in.Agents {
		if a.CallsOutage.Since.IsZero() {
			continue
		}
		f := dismissible(finding.KindCallsDown, client.Finding{
			Name:  a.Name,
			Since: a.CallsOutage.Since,
			Symptom: fmt.Sprintf("Envoy calls on %s (%s) is down, so nothing there can call a service by name (see %s)",
				a.Name, a.IP, finding.Runbook(finding.KindCallsDown)),
			Advice:  "run this on " + a.Name,
			Command: "journalctl -u 'rollcall-calls*'",
		})
		if a.CallsOutage.Overdue {
			s.addProblem(finding.KindCallsDown, f)
			continue
		}
		notes++
		s.addNote(notes, finding.KindCallsDown, f)
	}
}
