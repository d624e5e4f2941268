package loadstats

import "net/netip"

// Reporter identifies a client by its node ID and machine. That is all there is for matching a load report stream with
// the client's xDS streams, and it may not be unique.
type Reporter struct {
	Node string
	From netip.Addr
}

// CountingMode is how a client counts the requests that it reports.
type Counting int

const (
	ByEndpoint Counting = iota // Per endpoint, including endpoints that only have requests in flight.
	ByLocality                 // Per locality, as gRPC clients do.
	// Per endpoint, but omitting endpoints without new requests, as Envoy does before 1.37.
	NewRequests
)

// SetCountingMode records how c counts. The default is ByEndpoint.
func (c *Client) Counts(how Counting) {
	c.table.mu.Lock()
	defer c.table.mu.Unlock()
	c.counting = how
}

// ConfirmedIdle reports for each client whether it has confirmed, in a report made after e.QuietSince, that it has no
// request in flight to e. Only clients that count ByEndpoint can confirm that. A gRPC client forgets the calls in
// flight to a locality once that locality is removed.
func (t *Table) Cleared(e Leaver) map[Reporter]bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	cleared := make(map[Reporter]bool)
	for c := range t.clients {
		who := Reporter{c.Node, c.from.addr}
		before, other := cleared[who] // All clients with the same identity must confirm.
		cleared[who] = c.cleared(e) && (before || !other)
	}
	return cleared
}

// confirmsIdle reports whether c's last report shows no request in flight to e. The caller holds mu.
func (c *Client) cleared(e Leaver) bool {
	own := c.services[e.Service]
	if c.counting != ByEndpoint || !c.last.After(e.Quiet) || own == nil {
		return false
	}
	for _, p := range own.parts {
		if p.active > 0 && p.load.place.Addr == e.Addr {
			return false
		}
	}
	return true
}
