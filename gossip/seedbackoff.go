package gossip

import (
	"math/rand/v2"
	"net/netip"
	"time"

	"github.com/rollcall-fleet/rollcall/internal/util/backoff"
)

const (
	// maxSeedBackoff is the longest time between joins through a seed that is a virtual address.
	maxSeedBackoff = 5 * time.Minute
	// settlingPeriod is how long the backoff stays disabled after this process first finds the pool or loses a member.
	// During that time a virtual address may lead to the other side of a partition or to a new EDS server.
	settlingPeriod = time.Minute
)

// seedBackoffs holds an exponential backoff for each seed (a configured address to join the pool through) that can be
// joined but is not the gossip address of any member, such as a load balancer's virtual address or a NAT address. Such
// a seed never appears as a live member, so the rejoin loop would otherwise join it in every round. Each join exchanges
// the full member list, and gains nothing unless a member has been lost.
type seedBackoffs map[netip.AddrPort]seedBackoff

type seedBackoff struct {
	next  time.Time // Time of the next attempt.
	delay time.Duration
}

// expedite reschedules every seed to a random time within maxDelay of the disruption, unless it is due sooner.
func (b seedBackoffs) expedite(disruptedAt time.Time, maxDelay time.Duration) {
	for addr, old := range b {
		if next := disruptedAt.Add(rand.N(maxDelay)); next.Before(old.next) {
			b[addr] = seedBackoff{next: next}
		}
	}
}

// isDue reports whether addr should be tried now.
func (b seedBackoffs) isDue(addr netip.AddrPort, now time.Time) bool {
	return !now.Before(b[addr].next)
}

// recordJoin schedules the next attempt after a successful join through addr. For the settlingPeriod after disruptedAt
// the delay is random, and averages meanDelay. After that it doubles each time.
func (b seedBackoffs) recordJoin(addr netip.AddrPort, now, disruptedAt time.Time, meanDelay time.Duration) {
	if now.Sub(disruptedAt) < settlingPeriod {
		b[addr] = seedBackoff{next: now.Add(rand.N(2 * meanDelay))}
		return
	}
	wait := backoff.Next(b[addr].delay, 2*rejoinInterval, maxSeedBackoff)
	b[addr] = seedBackoff{next: now.Add(wait), delay: wait}
}
