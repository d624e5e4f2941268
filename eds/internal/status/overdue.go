package status

import (
	"fmt"
	"net/netip"
	"slices"

	"github.com/rollcall-fleet/rollcall/client"
	"github.com/rollcall-fleet/rollcall/eds/internal/finding"
	"github.com/rollcall-fleet/rollcall/eds/internal/registry"
	"github.com/rollcall-fleet/rollcall/fleet"
	"github.com/rollcall-fleet/rollcall/internal/util/plural"
)

// checkOverdueRenewals adds notes about endpoints that stay in service because they pass their health checks, although
// their registrations are no longer renewed. It adds one note for each machine whose agent is unreachable, and then one
// for each application that registered directly.
func (s *statusBuilder) checkOverdueRenewals(snap *registry.Snapshot) {
	var (
		direct   []*fleet.Member
		machines []machineID
		viaAgent = make(map[machineID][]*fleet.Member)
	)
	for _, m := range snap.Members {
		if m.Registered == (fleet.Registered{}) || m.Liveness != fleet.Dead {
			continue
		}
		switch e := snap.ServedEndpoint(m); {
		case e == nil:
		case m.Registered.Watched:
			machine := machineOf(m.Service, e)
			if viaAgent[machine] == nil {
				machines = append(machines, machine)
			}
			viaAgent[machine] = append(viaAgent[machine], m)
		default:
			direct = append(direct, m)
		}
	}
	for i, machine := range machines {
		first := viaAgent[machine][0]
		s.addNote(1+i, finding.KindRenewalOverdue, client.Finding{
			Name:    machine.String(),
			Symptom: "lost contact with the agent on machine " + machine.String(),
			Advice: fmt.Sprintf("%s, but new endpoints will not be registered; check that rollcall agent is running there",
				plural.Phrase(len(viaAgent[machine]), "endpoint still responds", "endpoints still respond")),
			Command: whyCommand(first.Service, first.Endpoint.Addr),
		})
	}
	for i, m := range direct {
		advice := "check that the application still updates its Consul TTL check or sends PUT /register, whichever it uses"
		if i < maxListedPerKind && hasAgentShutDown(snap, m.Endpoint.Addr.Addr()) {
			advice = "the agent on its machine has shut down, so start it again if the application registers through it"
		}
		s.addNote(1+len(machines)+i, finding.KindRenewalOverdue, client.Finding{
			Service: m.Service,
			Name:    m.Endpoint.Addr.String(),
			Symptom: fmt.Sprintf("%s %s still responds, but has stopped renewing its registration", m.Service, m.Endpoint.Addr),
			Advice:  advice,
			Command: whyCommand(m.Service, m.Endpoint.Addr),
		})
	}
}

// hasAgentShutDown reports whether an agent at the address has left, and no other runs there.
func hasAgentShutDown(snap *registry.Snapshot, machine netip.Addr) bool {
	hasAgent := func(liveness fleet.Liveness) bool {
		return slices.ContainsFunc(snap.Members, func(m *fleet.Member) bool {
			return m.Role == fleet.RoleAgent && m.Gossip.Addr() == machine && m.Liveness == liveness
		})
	}
	return hasAgent(fleet.Left) && !hasAgent(fleet.Alive)
}
