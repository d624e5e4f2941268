// Package connlimit bounds what clients keep open: all of them together, and each address alone.
package connlimit

import (
	"net/netip"
	"sync"
)

// Places are to be had by parties (fleet.Party). Any goroutine may call its methods.
type Places struct {
	most, each int

	mu    sync.Mutex
	taken int
	by    map[netip.Addr]int
}

// New returns so many Places, of which one party can have each.
func New(most, each int) *Places {
	return &Places{most: most, each: max(1, each), by: make(map[netip.Addr]int)}
}

// Taken returns how many are taken.
func (p *Places) Taken() int {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.taken
}

// Take takes one for a party, and reports whether there was one. It is given back by Give.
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

// Give gives back what Take took.
func (p *Places) Give(party netip.Addr) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.taken--
	if p.by[party]--; p.by[party] == 0 {
		delete(p.by, party)
	}
}
