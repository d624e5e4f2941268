package loadstats

import (
	"net/netip"
	"time"
)

// The normal interval between a client's reports, and the shorter one that is used while Idle is waiting for them.
const (
	Interval = time.Second
	Soon     = 200 * time.Millisecond

	soonFor = 2 * time.Second // How long FastInterval applies after the last call of Idle.
	silence = 3 * time.Second // How long Idle waits for a client that sends no report.
)

// DrainingEndpoint is an endpoint that will be removed once its requests in flight have finished.
type Leaver struct {
	Service string
	Addr    netip.AddrPort
	Served  time.Time // Since when clients could send it requests.
	Quiet   time.Time // Since when clients send it no new requests.
	// When the drain was last requested. The request is repeated once the clients of a lost EDS server have
	// reconnected.
	Asked time.Time

	Lacking map[Reporter]bool // Clients that have other endpoints of the service, but not this one.
}

// Idle reports whether no client has a request in flight to e, according to reports made after e.QuietSince. Clients
// that have not confirmed that are asked to report faster, and Updated is signaled when they do.
//
// Clients that do not use the service are ignored, and so are those that send no report for reportTimeout. That timeout
// starts later for a client that connected between e.QuietSince and e.RequestedAt. It is not extended for later
// clients, because new ones could keep arriving forever.
func (t *Table) Idle(e Leaver, now time.Time) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	idle, s, l := true, t.services[e.Service], (*load)(nil)
	if s != nil {
		l = s.places[Place{Addr: e.Addr}]
	}
	for c := range t.clients {
		if has := s != nil && c.services[e.Service] != nil; !has && c.last.After(e.Served) {
			continue // The client has reported without the service, so it does not use it.
		}
		if e.Lacking[Reporter{c.Node, c.from.addr}] {
			continue
		}
		since := e.Quiet
		if c.joined.After(since) && !c.joined.After(e.Asked) {
			since = c.joined
		}
		reported := c.last.After(e.Quiet)
		if reported && (l == nil || l.parts[c] == nil || l.parts[c].active == 0) || !reported && now.Sub(since) > silence {
			continue
		}
		idle = false
		if c.soon.IsZero() {
			c.ask(Soon)
		}
		c.soon = now.Add(soonFor)
	}
	return idle
}

// Updated is signaled when a report that Idle is waiting for has arrived.
func (t *Table) Moved() <-chan struct{} { return t.moved }

// adjustInterval runs after each report. It signals Updated while c reports fast, and restores the normal interval
// afterwards.
func (c *Client) pace(now time.Time) {
	switch {
	case c.soon.IsZero():
	case now.Before(c.soon):
		c.table.moved.Set()
	default:
		c.soon = time.Time{}
		c.ask(Interval)
	}
}
