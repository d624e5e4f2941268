package loadstats

import (
	"net/netip"

	"github.com/rollcall-fleet/rollcall/fleet"
)

// maxZones is of how many zones the clients of one machine may say that they are: what is said of an
// endpoint is weighed for each zone. A load balancer is such a machine, too.
const maxZones = 4

// machine is what all clients at one address have together.
type machine struct {
	addr  netip.Addr
	zones map[fleet.Locality]int // clients
	held  int                    // services and places
}

// enter returns the machine of a client, and the zone that counts for it: none if the machine has too many.
func (t *Table) enter(from netip.Addr, at fleet.Locality) (*machine, fleet.Locality) {
	m := t.machines[from]
	if m == nil {
		m = &machine{addr: from, zones: make(map[fleet.Locality]int)}
		t.machines[from] = m
	}
	if m.zones[at] == 0 && len(m.zones) >= maxZones {
		at = fleet.Locality{}
	}
	m.zones[at]++
	return m, at
}

// exit ends what enter began.
func (t *Table) exit(m *machine, at fleet.Locality) {
	if m.zones[at]--; m.zones[at] == 0 {
		delete(m.zones, at)
	}
	if len(m.zones) == 0 {
		delete(t.machines, m.addr)
	}
}

// take reports whether there is room for another part of c, whose machine may have as much as is left for
// all others: so none has more than half, and there is always some for the next one.
func (c *Client) take() bool {
	if c.from.held >= c.table.room {
		return false
	}
	c.from.held++
	c.table.room--
	return true
}

func (c *Client) give() {
	c.from.held--
	c.table.room++
}
