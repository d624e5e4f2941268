// Package connlimit limits how many connections or requests clients keep open, both in total and per address.
package connlimit

import (
	"net/netip"
	"sync"
)

// Limiter hands out a limited number of slots. A party is a client's address as grouped by fleet.Party. It is safe for
// concurrent use.
type Places struct {
	most, each int

	mu    sync.Mutex
	taken int
	by    map[netip.Addr]int
}

// New returns a Limiter with maxTotal slots, of which one party may use maxPerParty.
func New(most, each int) *Places {
	return &Places{most: most, each: max(1, each), by: make(map[netip.Addr]int)}
}

// InUse returns the number of acquired slots.
func (p *Places) Taken() int {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.taken
}

// TryAcquire takes a slot for party, and reports whether one was available. The caller must return it with Release.
func (p *Places) Take(party netip.Addr) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.taken >= p.most || p.by[party] >= p.each {
		return false
	}
	p.taken++
	p.by[party]++
	return true
}

// Release returns a slot that was taken by TryAcquire.
func (p *Places) Give(party netip.Addr) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.taken--
	if p.by[party]--; p.by[party] == 0 {
		delete(p.by, party)
	}
}
