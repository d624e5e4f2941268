// Package connlimit limits how many connections or requests clients keep open, both in total and per address.
package connlimit

import (
	"net/netip"
	"sync"
)

// Limiter hands out a limited number of slots. A party is a client's address as grouped by fleet.Party. It is safe for
// concurrent use.
type Limiter struct {
	maxTotal, maxPerParty int

	mu      sync.Mutex
	inUse   int
	byParty map[netip.Addr]int
}

// New returns a Limiter with maxTotal slots, of which one party may use maxPerParty.
func New(maxTotal, maxPerParty int) *Limiter {
	return &Limiter{maxTotal: maxTotal, maxPerParty: max(1, maxPerParty), byParty: make(map[netip.Addr]int)}
}

// InUse returns the number of acquired slots.
func (l *Limiter) InUse() int {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.inUse
}

// TryAcquire takes a slot for party, and reports whether one was available. The caller must return it with Release.
func (l *Limiter) TryAcquire(party netip.Addr) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.inUse >= l.maxTotal || l.byParty[party] >= l.maxPerParty {
		return false
	}
	l.inUse++
	l.byParty[party]++
	return true
}

// Release returns a slot that was taken by TryAcquire.
func (l *Limiter) Release(party netip.Addr) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.inUse--
	if l.byParty[party]--; l.byParty[party] == 0 {
		delete(l.byParty, party)
	}
}
