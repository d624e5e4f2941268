package lifecycle

import (
	"maps"
	"net/netip"
	"slices"
	"time"

	"github.com/rollcall-fleet/rollcall/eds/internal/readers/status"
)

const (
	unreadyFor = time.Minute // Measured from the last attempt. Applications retry every second.
	maxUnready = 1000
)

// RecordFirstCheck records the result of the health check that an endpoint must pass before it is registered. Failures
// are kept here because the registry never learns about such endpoints.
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

// Unready returns the endpoints that recently failed their first health check at this server, sorted by address.
func (f *Follower) Unready() []status.UnreadyEndpoint {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.forgetUnready(time.Now())
	return slices.SortedFunc(maps.Values(f.unready), func(a, b status.UnreadyEndpoint) int { return a.Addr.Compare(b.Addr) })
}

// forgetUnready forgets endpoints that have stopped trying or have registered at another EDS server. The caller holds
// mu.
func (f *Follower) forgetUnready(now time.Time) {
	maps.DeleteFunc(f.unready, func(_ netip.AddrPort, p status.UnreadyEndpoint) bool {
		return now.Sub(p.Last) > unreadyFor || f.Store.IsActive(p.Service, p.Addr)
	})
}
