package decide

import (
	"net/netip"
	"slices"
	"time"

	"github.com/rollcall-fleet/rollcall/fleet"
)

// maxGossipDetectionTime is how long gossip may take to notice that a process has died.
const maxGossipDetectionTime = time.Minute

// findDisplaced returns the lost members that are still probed although another service has taken over their address.
//
// A registrar is a member that registers an application on its behalf, such as "rollcall run". When gossip loses the
// registrar, its application stays in service for as long as it passes health checks. But a port can be reused between
// two checks. For example, a payments process at 10.0.0.7:9000 dies together with its registrar, and a search process
// starts on that port. The checks for payments would keep passing, so the later registration for search is taken as
// proof that payments is gone.
//
// An application that was registered for both services all along is kept. Within one service, the registry resolves
// competing claims to an address.
//
// The answer depends only on the members at the address, so only changedAddrs are examined. If a lost registrar has one
// of them, it takes a pass over all members to find the others there. That is rare enough not to need an index.
func (t *targetSet) findDisplaced(changedAddrs map[netip.AddrPort]bool) []*fleet.Member {
	var suspects []*fleet.Member
	byAddr := make(map[netip.AddrPort][]*fleet.Member) // All members at the suspects' addresses.
	for _, m := range t.lost {
		if !m.abandoned && m.Probe.OnBehalf && changedAddrs[m.Endpoint.Addr] {
			suspects = append(suspects, m.Member)
			byAddr[m.Endpoint.Addr] = nil
		}
	}
	if len(suspects) == 0 {
		return nil
	}
	for _, m := range t.members {
		if others, isWanted := byAddr[m.Endpoint.Addr]; isWanted {
			byAddr[m.Endpoint.Addr] = append(others, m)
		}
	}
	return slices.DeleteFunc(suspects, func(m *fleet.Member) bool { return !isDisplaced(m, byAddr[m.Endpoint.Addr]) })
}

// isDisplaced reports whether one of the members has taken over the address of a lost registrar for another service.
func isDisplaced(lost *fleet.Member, members []*fleet.Member) bool {
	return slices.ContainsFunc(members, func(m *fleet.Member) bool {
		isLiveUpstream := m.Role == fleet.RoleUpstream && m.Liveness == fleet.Alive && m.Quarantine == ""
		claimsAddress := isLiveUpstream && m.Endpoint.Health == fleet.Healthy && m.Endpoint.Addr == lost.Endpoint.Addr
		hasTakenOver := claimsAddress && m.Service != lost.Service && mayHaveStartedAfterDeath(m, lost)
		return hasTakenOver && !isRestartedRegistrar(m, lost, members)
	})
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
func isRestartedRegistrar(m, lost *fleet.Member, members []*fleet.Member) bool {
	return slices.ContainsFunc(members, func(before *fleet.Member) bool {
		isSameEndpoint := before.Service == m.Service && before.Endpoint.Addr == m.Endpoint.Addr
		ranAlongside := before.Liveness == fleet.Alive || before.Since.After(lost.Started)
		lostItsPort := before.Liveness == fleet.Dead && mayHaveStartedAfterDeath(lost, before)
		tookThePort := mayHaveStartedAfterDeath(before, lost) // This includes m itself and any later registrar.
		return isSameEndpoint && ranAlongside && !lostItsPort && !tookThePort && before.Probe.OnBehalf
	})
}
