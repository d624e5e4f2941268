package decide

import (
	"net/netip"
	"slices"
	"time"

	"github.com/rollcall-fleet/rollcall/fleet"
	"github.com/rollcall-fleet/rollcall/internal/util/slicediff"
)

// maxDeparted is the number of departed members from which each further one replaces the oldest. Every pass visits them.
const maxDeparted = 1024

// containersWithTakenPorts returns the containers in prev whose addresses belong to another service in next, marked as
// ended. There is only one registration for each address, so nothing else remembers their routes and settings.
func containersWithTakenPorts(now time.Time, prev, next []*fleet.Member) (ended []*fleet.Member) {
	removed, added := slicediff.Changes(prev, next, fleet.CompareIDs)
	owners := make(map[netip.AddrPort]string, len(added))
	for _, m := range added {
		owners[m.Endpoint.Addr] = m.Service
	}
	for _, m := range removed {
		owner, isTaken := owners[m.Endpoint.Addr]
		if !m.Registered.Watched || !isTaken || owner == m.Service {
			continue
		}
		if m.Liveness != fleet.Left && !m.Registered.Refused {
			m = markDead([]*fleet.Member{m}, now)[0]
			m.Registered.Refused = true
		}
		if m.Registered.Unconfirmed { // The new owner has removed the doubt, and no agent will report on m again.
			m = new(*m)
			m.Registered.Unconfirmed = false
		}
		ended = append(ended, m)
	}
	return ended
}

// addDeparted returns the departed members with more added, sorted by ID. It does not modify departed.
func addDeparted(departed, more []*fleet.Member) []*fleet.Member {
	if len(more) == 0 {
		return departed
	}
	var oldest []*fleet.Member
	if excess := len(departed) + len(more) - maxDeparted; excess > 0 {
		oldest = slices.SortedStableFunc(slices.Values(departed), func(a, b *fleet.Member) int { return a.Since.Compare(b.Since) })
		oldest = oldest[:min(excess, len(more), len(oldest))]
	}
	return slicediff.Patch(departed, oldest, more, fleet.CompareIDs)
}
