package lifecycle

import (
	"maps"
	"net/netip"
	"slices"
	"time"

	"github.com/rollcall-fleet/rollcall/eds/internal/readers/status"
)

const (
	unreadyFor = time.Minute // after its last request; programs that try again do so each second
	maxUnready = 1000
)

// Tried notes how the health check of a program has ended that is not registered yet. The registry knows nothing of one that fails.
func (f *Follower) Tried(service string, addr netip.AddrPort, failure error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	was, known := f.unready[addr]
	if failure == nil {
		delete(f.unready, addr)
		return
	}
	now := time.Now()
	if was.Service != service || now.Sub(was.Last) > unreadyFor {
		was.Since = now
	}
	if known || len(f.unready) < maxUnready {
		f.unready[addr] = status.UnreadyEndpoint{Service: service, Addr: addr, Failure: failure.Error(), Since: was.Since, Last: now}
	}
}

// Unready returns the programs that have asked this server in vain lately, by address.
func (f *Follower) Unready() []status.UnreadyEndpoint {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.forgetUnready(time.Now())
	return slices.SortedFunc(maps.Values(f.unready), func(a, b status.UnreadyEndpoint) int { return a.Addr.Compare(b.Addr) })
}

// forgetUnready forgets programs that have given up, or that another EDS server has registered. The caller holds mu.
func (f *Follower) forgetUnready(now time.Time) {
	maps.DeleteFunc(f.unready, func(_ netip.AddrPort, p status.UnreadyEndpoint) bool {
		return now.Sub(p.Last) > unreadyFor || f.Store.IsActive(p.Service, p.Addr)
	})
}
