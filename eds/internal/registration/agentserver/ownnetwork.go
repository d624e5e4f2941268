package agentserver

import (
	"context"
	"math/rand/v2"
	"net/netip"
	"slices"

	"github.com/google/uuid"

	"github.com/rollcall-fleet/rollcall/eds/internal/peerquery"
	"github.com/rollcall-fleet/rollcall/fleet"
)

// maxNetworkWitnesses is how many members are pinged to check this server's network.
const maxNetworkWitnesses = 3

// Pool is the part of the gossip pool that this package uses.
type Pool interface {
	Self() fleet.Member
	Members() []*fleet.Member
	Ping(ctx context.Context, id uuid.UUID, addr netip.AddrPort) bool
	Vouch(ctx context.Context, m *fleet.Member) bool
}

// OwnNetworkCheck returns a function for Options.CheckOwnNetwork that pings a few members of the pool.
func OwnNetworkCheck(pool Pool) func(ctx context.Context, machine netip.Addr) NetworkState {
	return func(ctx context.Context, machine netip.Addr) NetworkState {
		witnesses := chooseWitnesses(pool.Members(), pool.Self(), machine)
		if len(witnesses) == 0 {
			return NetworkUnknown
		}
		answers := peerquery.Map(witnesses, func(m *fleet.Member) bool { return pool.Ping(ctx, m.ID, m.Gossip) })
		if slices.Contains(answers, true) {
			return NetworkWorks
		}
		return NetworkFails
	}
}

// chooseWitnesses returns random live members that are not on the suspected machine. Members on this server's own machine
// say nothing about its network, so they are chosen only in a fleet of two machines. There it is right to stop using the
// other machine whichever of the two is at fault, because this one has endpoints of its own.
func chooseWitnesses(members []*fleet.Member, self fleet.Member, suspected netip.Addr) []*fleet.Member {
	var remote, local []*fleet.Member
	for _, m := range members {
		isOtherLiveMember := m.ID != self.ID && m.Liveness == fleet.Alive && m.Quarantine == ""
		switch {
		case !isOtherLiveMember || m.Gossip.Addr() == suspected:
		case m.Gossip.Addr() == self.Gossip.Addr():
			local = append(local, m)
		default:
			remote = append(remote, m)
		}
	}
	witnesses := remote
	if len(witnesses) == 0 {
		witnesses = local
	}
	rand.Shuffle(len(witnesses), func(i, j int) { witnesses[i], witnesses[j] = witnesses[j], witnesses[i] })
	return witnesses[:min(len(witnesses), maxNetworkWitnesses)]
}
