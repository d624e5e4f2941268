package decide

import (
	"net/netip"
	"slices"
	"time"

	"github.com/rollcall-fleet/rollcall/fleet"
)

// maxGossipDetectionTime is how long gossip may take to notice that a process has died.
const maxGossipDetectionTime = time.Minute

// abandonDisplaced stops probing the endpoints whose address has been taken over by another service, and returns their
// plans.
//
// A registrar is a member that registers an application on its behalf, such as "rollcall run". When gossip loses the
// registrar, its application stays in service for as long as it passes health checks. But a port can be reused between
// two checks. For example, a payments process at 10.0.0.7:9000 dies together with its registrar, and a search process
// starts on that port. The checks for payments would keep passing, so the later registration for search is taken as
// proof that payments is gone.
//
// An application that was registered for both services all along is kept. Within one service, the registry resolves
// competing claims to an address.
func abandonDisplaced(plans []probePlan) (displaced []*probePlan) {
	var lost map[netip.AddrPort][]*probePlan
	for i := range plans {
		// A plan says how one member is probed. It is lost if gossip considers the member dead.
		plan := &plans[i]
		if plan.lost && plan.activeTarget() != nil && plan.member.Probe.OnBehalf {
			if lost == nil {
				lost = make(map[netip.AddrPort][]*probePlan)
			}
			lost[plan.target.Addr] = append(lost[plan.target.Addr], plan)
		}
	}
	if lost == nil {
		return nil
	}
	for i := range plans {
		m := plans[i].member
		isLiveUpstream := m.Role == fleet.RoleUpstream && m.Liveness == fleet.Alive
		claimsAddress := isLiveUpstream && m.Quarantine == "" && m.Endpoint.Health == fleet.Healthy
		if !claimsAddress {
			continue
		}
		for _, plan := range lost[m.Endpoint.Addr] {
			isOtherService := m.Service != plan.member.Service
			hasTakenOver := mayHaveStartedAfterDeath(m, plan.member) && isOtherService
			if hasTakenOver && !plan.abandoned && !isRestartedRegistrar(m, plan.member, plans) {
				plan.abandoned = true
				displaced = append(displaced, plan)
			}
		}
	}
	return displaced
}

// mayHaveStartedAfterDeath reports whether m may have started after the process of dead had exited. The time of that exit
// is unknown, because dead.Since is only when the death was noticed. Gossip takes up to maxGossipDetectionTime for that.
// For an application that renewed its own registration there is no such limit, because its lease starts afresh whenever
// an EDS server restarts.
func mayHaveStartedAfterDeath(m, dead *fleet.Member) bool {
	hadOwnLease := dead.Registered.By != "" && !dead.Registered.Watched
	isRecent := m.Started.After(dead.Since.Add(-maxGossipDetectionTime))
	return m.Started.After(dead.Started) && (hadOwnLease || isRecent)
}

// isRestartedRegistrar reports whether m has replaced an earlier registrar of the same service at the same address, which
// ran alongside the lost one. In that case, its application already had the address. Gossip remembers members for an
// hour, so an earlier one may also have had the port before or after the lost one, which proves nothing.
func isRestartedRegistrar(m, lost *fleet.Member, plans []probePlan) bool {
	return slices.ContainsFunc(plans, func(plan probePlan) bool {
		before := plan.member
		isPredecessor := before.Service == m.Service && before.Endpoint.Addr == m.Endpoint.Addr &&
			before.Started.Before(m.Started)
		ranAlongside := before.Liveness == fleet.Alive || before.Since.After(lost.Started)
		lostItsPort := before.Liveness == fleet.Dead && mayHaveStartedAfterDeath(lost, before)
		tookThePort := mayHaveStartedAfterDeath(before, lost)
		return isPredecessor && ranAlongside && !lostItsPort && !tookThePort && before.Probe.OnBehalf
	})
}
