package status

import (
	"fmt"
	"slices"

	"github.com/rollcall-fleet/rollcall/client"
	"github.com/rollcall-fleet/rollcall/eds/internal/finding"
	"github.com/rollcall-fleet/rollcall/eds/internal/readers/observed"
	"github.com/rollcall-fleet/rollcall/fleet"
	"github.com/rollcall-fleet/rollcall/internal/agentproto"
	"github.com/rollcall-fleet/rollcall/internal/calls"
)

// checkCalls reports the machines on which the Envoy of rollcall init --calls is down. That is only a note while the outage is
// short, or if the machine runs no application.
func (s *statusBuilder) checkCalls(in Input) {
	notes := 0
	for _, a := range in.Agents {
		if a.CallsOutage.Since.IsZero() {
			continue
		}
		f := dismissible(finding.KindCallsDown, client.Finding{
			Name:  a.Name,
			Since: a.CallsOutage.Since,
			Text: fmt.Sprintf("Envoy calls on %s (%s) is down, so nothing there can call a service by name; on that machine, "+
				"run systemctl restart %s, or rollcall init --calls=false to turn calls off", a.Name, a.IP, calls.Unit),
		})
		if a.CallsOutage.Overdue && runsApplications(a, in.Snapshot.Members) {
			s.addProblem(finding.KindCallsDown, f)
			continue
		}
		notes++
		s.addNote(notes, finding.KindCallsDown, f)
	}
}

// runsApplications includes the applications that fail their health checks, because the outage may be the reason.
func runsApplications(a observed.AgentReport, members []*fleet.Member) bool {
	return len(a.Unserved) > 0 || slices.ContainsFunc(members, func(m *fleet.Member) bool {
		isOnMachine := m.Endpoint.Addr.Addr() == a.IP || m.Endpoint.Tags[agentproto.TagMachine] == a.Name
		return isOnMachine && m.Service != "" && m.Liveness == fleet.Alive
	})
}
