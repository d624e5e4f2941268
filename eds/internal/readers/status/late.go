package status

import (
	"fmt"

	"github.com/rollcall-fleet/rollcall/client"
	"github.com/rollcall-fleet/rollcall/eds/internal/registry"
	"github.com/rollcall-fleet/rollcall/fleet"
)

// checkOverdueRenewals adds notes about endpoints that stay in service because they pass their health checks, although
// their registrations are no longer renewed. It adds one note for each machine whose agent is unreachable, and then one
// for each application that registered directly.
func (s *finder) late(snap *registry.Snapshot) {
	var (
		programs []*fleet.Member
		machines []place
		watched  = make(map[place][]*fleet.Member)
	)
	for _, m := range snap.Members {
		if m.Registered == (fleet.Registered{}) || m.Liveness != fleet.Dead {
			continue
		}
		switch e := snap.ServedEndpoint(m); {
		case e == nil:
		case m.Registered.Watched:
			at := placeOf(m.Service, e)
			if watched[at] == nil {
				machines = append(machines, at)
			}
			watched[at] = append(watched[at], m)
		default:
			programs = append(programs, m)
		}
	}
	for i, at := range machines {
		s.note(1+i, Late, client.Finding{
			Name: at.String(),
			Text: fmt.Sprintf("the agent of machine %s is not heard: is rollcall agent running there? Of its endpoints %s, and no new one is served",
				at, verb(len(watched[at]), "answers", "answer")),
			Command: askWhy(watched[at][0]),
		})
	}
	for i, m := range programs {
		s.note(1+len(machines)+i, Late, client.Finding{
			Service: m.Service,
			Name:    m.Endpoint.Addr.String(),
			Text:    fmt.Sprintf("%s %s answers, but its program does not renew its registration: does it still send PUT /register?", m.Service, m.Endpoint.Addr),
			Command: askWhy(m),
		})
	}
}

func askWhy(m *fleet.Member) string {
	return fmt.Sprintf("rollcall why %s %s", quoted(m.Service), m.Endpoint.Addr)
}
