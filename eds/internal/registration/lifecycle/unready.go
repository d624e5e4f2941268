package lifecycle

import (
	"maps"
	"net/netip"
	"slices"
	"time"

	"github.com/rollcall-fleet/rollcall/eds/internal/reports/observed"
)

const (
	unreadyRetention = time.Minute // Measured from the last attempt. Applications retry every second.
	maxUnready       = 1000
)

// RecordFirstCheck records the result of the health check that an endpoint must pass before it is registered. Failures
// are kept here because the registry never learns about such endpoints.
func (t *Tracker) RecordFirstCheck(service string, addr netip.AddrPort, failure error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	prev, known := t.unready[addr]
	if failure == nil {
		delete(t.unready, addr)
		return
	}
	now := time.Now()
	if prev.Service != service || now.Sub(prev.Last) > unreadyRetention {
		prev.Since = now
	}
	if known || len(t.unready) < maxUnready {
		t.unready[addr] = observed.UnreadyEndpoint{
			Service: service,
			Addr:    addr,
			Failure: failure.Error(),
			Since:   prev.Since,
			Last:    now,
		}
	}
}

// Unready returns the endpoints that recently failed their first health check at this server, sorted by address.
func (t *Tracker) Unready() []observed.UnreadyEndpoint {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.forgetUnready(time.Now())
	return slices.SortedFunc(maps.Values(t.unready), func(a, b observed.UnreadyEndpoint) int {
		return a.Addr.Compare(b.Addr)
	})
}

// forgetUnready forgets endpoints that have stopped trying or have registered at another EDS server. The caller holds
// mu.
func (t *Tracker) forgetUnready(now time.Time) {
	maps.DeleteFunc(t.unready, func(_ netip.AddrPort, p observed.UnreadyEndpoint) bool {
		return now.Sub(p.Last) > unreadyRetention || t.Store.IsActive(p.Service, p.Addr)
	})
}
