package loadstats

import "net/netip"

// Reporter identifies a client by its node ID and machine. That is all there is for matching a load report stream with
// the client's xDS streams, and it may not be unique.
type Reporter struct {
	Node string
	From netip.Addr
}

// CountingMode is how a client counts the requests that it reports.
type CountingMode int

const (
	ByEndpoint CountingMode = iota // Per endpoint, including endpoints that only have requests in flight.
	ByLocality                     // Per locality, as gRPC clients do.
	// Per endpoint, but omitting endpoints without new requests, as Envoy does before 1.37.
	ByActiveEndpoint
)

// SetCountingMode records how c counts. The default is ByEndpoint.
func (c *Client) SetCountingMode(mode CountingMode) {
	c.table.mu.Lock()
	defer c.table.mu.Unlock()
	c.counting = mode
}

// ConfirmedIdle reports for each client whether it has confirmed that it has no request in flight to a draining
// endpoint. The confirmation must be in a load report made after e.QuietSince, when clients stopped sending new
// requests. Only clients that count ByEndpoint can confirm that. A gRPC client forgets the calls in flight to a
// locality once that locality is removed.
func (t *Table) ConfirmedIdle(e DrainingEndpoint) map[Reporter]bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	confirmed := make(map[Reporter]bool)
	for c := range t.clients {
		reporter := Reporter{c.Node, c.machine.addr}
		before, seen := confirmed[reporter] // All clients with the same identity must confirm.
		confirmed[reporter] = c.confirmsIdle(e) && (before || !seen)
	}
	return confirmed
}

// confirmsIdle reports whether c's last report shows no request in flight to e. The caller holds mu.
func (c *Client) confirmsIdle(e DrainingEndpoint) bool {
	clientStats := c.services[e.Service]
	if c.counting != ByEndpoint || !c.currentAt.After(e.QuietSince) || clientStats == nil {
		return false
	}
	for _, perClient := range clientStats.targets {
		if perClient.active > 0 && perClient.overall.target.Addr == e.Addr {
			return false
		}
	}
	return true
}
