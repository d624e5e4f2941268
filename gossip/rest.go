package gossip

import (
	"math/rand/v2"
	"net/netip"
	"time"
)

const (
	// maxSeedBackoff is the longest time between joins through a seed that is a virtual address.
	restMost = 5 * time.Minute
	// settlingPeriod is how long the backoff stays disabled after this process first finds the pool or loses a member.
	// During that time a virtual address may lead to the other side of a partition or to a new EDS server.
	restless = time.Minute
)

// seedBackoffs holds an exponential backoff for each seed that can be joined but is not the gossip address of any
// member, such as a load balancer's virtual address or a NAT address. Such a seed never appears as a live member, so it
// would otherwise be joined in every round. Each join exchanges the full member list, and gains nothing unless a member
// has been lost.
type rests map[netip.AddrPort]rest

type rest struct {
	next time.Time // Time of the next attempt.
	wait time.Duration
}

// expedite reschedules every seed to a random time no later than within after lost, unless it is due sooner.
func (r rests) wake(lost time.Time, within time.Duration) {
	for addr, old := range r {
		if next := lost.Add(rand.N(within)); next.Before(old.next) {
			r[addr] = rest{next: next}
		}
	}
}

// isDue reports whether addr should be tried now.
func (r rests) due(addr netip.AddrPort, now time.Time) bool { return !now.Before(r[addr].next) }

// recordJoin schedules the next attempt after a successful join through addr. During the settlingPeriod the delay is
// random, with pause as its average. After that it doubles each time.
func (r rests) joined(addr netip.AddrPort, now, unsettled time.Time, pause time.Duration) {
	if now.Sub(unsettled) < restless {
		r[addr] = rest{next: now.Add(rand.N(2 * pause))}
		return
	}
	wait := min(max(2*r[addr].wait, 2*rejoinEvery), restMost)
	r[addr] = rest{next: now.Add(wait), wait: wait}
}
