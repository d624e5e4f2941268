package joinserver

import (
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/rollcall-fleet/rollcall/fleet"
)

// ExpiryWarning is the remaining lifetime at which a machine's certificate is reported as expiring. A machine normally
// renews its certificate 60 days before it expires.
const ExpiryWarning = 14 * day

// Expiring returns the machines that are in use although their certificate expires within ExpiryWarning or has expired,
// sorted by name. A machine is in use if it has connected recently, or if it has a live member in the gossip pool.
func (r *Roster) Expiring(now time.Time, members []*fleet.Member) (expiring []Machine) {
	var alive map[netip.Addr]bool // Most fleets have no candidate, so this is built on demand.
	hasLiveMember := func(m *Machine) bool {
		if alive == nil {
			alive = liveAddresses(members)
		}
		return slices.ContainsFunc(m.allAddresses(), func(addr netip.Addr) bool {
			if !alive[addr] {
				return false
			}
			_, owners := r.owners(now, addr, now, isGossipMachine)
			return len(owners) == 1 && owners[0] == m
		})
	}
	for _, namesakes := range r.byName {
		for _, m := range namesakes {
			if !m.isInFleet() || m.UsableUntil().Sub(now) > ExpiryWarning {
				continue
			}
			if now.Sub(m.SeenAt) < 2*seenResolution || hasLiveMember(m) {
				expiring = append(expiring, *m)
			}
		}
	}
	slices.SortFunc(expiring, func(a, b Machine) int { return strings.Compare(a.Name+" "+a.Key, b.Name+" "+b.Key) })
	return expiring
}

func liveAddresses(members []*fleet.Member) map[netip.Addr]bool {
	alive := make(map[netip.Addr]bool)
	for _, m := range members {
		if m.Liveness == fleet.Alive {
			alive[m.Gossip.Addr()] = true
		}
	}
	return alive
}
