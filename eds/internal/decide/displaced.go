package decide

import (
	"net/netip"
	"slices"
	"time"

	"github.com/rollcall-fleet/rollcall/fleet"
)

// maxGossipDetectionTime is how long gossip may take to notice that a process has died.
const maxGossipDetectionTime = time.Minute

// abandonDisplaced stops probing the applications of lost registrars whose address has since been registered for
// another service, and returns their plans. Their checks still pass, but a different application answers them, because
// a port can be reused between two checks. An application that was registered for both services all along is kept.
// Within one service, the registry resolves competing claims to an address.
func abandonDisplaced(plans []probePlan) (displaced []*probePlan) {
	var lost map[netip.AddrPort][]*probePlan
	for i := range plans {
		if a := &plans[i]; a.lost && !a.abandoned && a.target != nil && a.member.Probe.OnBehalf {
			if lost == nil {
				lost = make(map[netip.AddrPort][]*probePlan)
			}
			lost[a.target.Addr] = append(lost[a.target.Addr], a)
		}
	}
	if lost == nil {
		return nil
	}
	for i := range plans {
		m := plans[i].member
		if m.Role != fleet.RoleUpstream || m.Liveness != fleet.Alive ||
			m.Quarantine != "" || m.Endpoint.Health != fleet.Healthy {
			continue
		}
		for _, a := range lost[m.Endpoint.Addr] {
			later := m.Started.After(a.member.Started) && m.Started.After(a.member.Since.Add(-maxGossipDetectionTime))
			if later && !a.abandoned && m.Service != a.member.Service && !isRestartedRegistrar(m, plans) {
				a.abandoned = true
				displaced = append(displaced, a)
			}
		}
	}
	return displaced
}

// isRestartedRegistrar reports whether m has replaced an earlier registrar of the same service at the same address. In
// that case, its application already had the address.
func isRestartedRegistrar(m *fleet.Member, plans []probePlan) bool {
	return slices.ContainsFunc(plans, func(a probePlan) bool {
		before := a.member
		return before.Service == m.Service && before.Endpoint.Addr == m.Endpoint.Addr && before.Started.Before(m.Started)
	})
}
