package loadstats

import (
	"net/netip"
	"time"
)

// The time between two reports of a client, and the shorter one while Idle waits for them.
const (
	Interval = time.Second
	Soon     = 200 * time.Millisecond

	soonFor = 2 * time.Second // after the last question
	silence = 3 * time.Second // after which a client is no longer waited for
)

// Leaver is an endpoint that leaves once its requests in flight have ended.
type Leaver struct {
	Service string
	Addr    netip.AddrPort
	Served  time.Time // since then clients could send it requests
	Quiet   time.Time // since then they send no new ones
	Asked   time.Time // when it asked last: it does so again once the clients of a lost EDS server have come

	Lacking map[Reporter]bool // clients that have other endpoints of the service, and not this one
}

// Idle reports whether no client has a request in flight at an endpoint, by reports that came after
// it was quiet. Clients that have not said so are asked to report sooner, and Moved tells when they did.
// One that reports nothing for a while does not count, nor does one without the service. That while begins
// again for clients that came before the endpoint asked, but not for later ones: there may always be some.
func (t *Table) Idle(e Leaver, now time.Time) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	idle, s, l := true, t.services[e.Service], (*load)(nil)
	if s != nil {
		l = s.places[Place{Addr: e.Addr}]
	}
	for c := range t.clients {
		if has := s != nil && c.services[e.Service] != nil; !has && c.last.After(e.Served) {
			continue // its report would have had the service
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

// Moved receives after reports for which Idle waits.
func (t *Table) Moved() <-chan struct{} { return t.moved }

// pace notes that c has reported, and lets it return to its interval.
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
