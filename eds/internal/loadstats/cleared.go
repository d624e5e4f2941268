package loadstats

import "net/netip"

// Reporter tells clients apart as far as they can be told from other streams: by the node that they
// name, and their machine.
type Reporter struct {
	Node string
	From netip.Addr
}

// Counting is how a client counts the requests that it reports.
type Counting int

const (
	ByEndpoint  Counting = iota // also those that no new one joins
	ByLocality                  // as gRPC clients do
	NewRequests                 // by endpoint, and it leaves out those without new ones, as Envoy before 1.37 does
)

// Counts notes how c counts. Until then it is ByEndpoint.
func (c *Client) Counts(how Counting) {
	c.table.mu.Lock()
	defer c.table.mu.Unlock()
	c.counting = how
}

// Cleared returns the clients whose latest report, made since e is quiet, says that they have no request in
// flight there. Only those that count by endpoint can say so: a gRPC client forgets the calls in flight of a
// locality that it no longer has.
func (t *Table) Cleared(e Leaver) map[Reporter]bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	cleared := make(map[Reporter]bool)
	for c := range t.clients {
		who := Reporter{c.Node, c.from.addr}
		before, other := cleared[who] // another one of the same name may have some
		cleared[who] = c.cleared(e) && (before || !other)
	}
	return cleared
}

// cleared reports whether c says that it has no request in flight at e. The caller holds mu.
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
