package loadstats

import (
	"net/netip"

	"github.com/rollcall-fleet/rollcall/fleet"
)

// maxZones limits the zones that the clients on one machine can claim to be in, because evidence is weighed per zone.
// Clients behind a load balancer count as one machine.
const maxZones = 4

// machine is the state that all clients at one IP address share.
type machine struct {
	addr  netip.Addr
	zones map[fleet.Locality]int // Number of clients in each zone.
	// Slots (units of the table's memory, see MaxSlots) that the machine's clients use.
	slots int
}

// joinMachine adds a client to its machine. It returns the machine and the client's effective zone, which is empty if
// the machine already has maxZones others.
func (t *Table) joinMachine(from netip.Addr, zone fleet.Locality) (*machine, fleet.Locality) {
	m := t.machines[from]
	if m == nil {
		m = &machine{addr: from, zones: make(map[fleet.Locality]int)}
		t.machines[from] = m
	}
	if m.zones[zone] == 0 && len(m.zones) >= maxZones {
		zone = fleet.Locality{}
	}
	m.zones[zone]++
	return m, zone
}

// leaveMachine undoes joinMachine.
func (t *Table) leaveMachine(m *machine, zone fleet.Locality) {
	if m.zones[zone]--; m.zones[zone] == 0 {
		delete(m.zones, zone)
	}
	if len(m.zones) == 0 {
		delete(t.machines, m.addr)
	}
}

// acquireSlot takes a slot for c, and reports whether it got one. A machine may use only as many slots as remain free,
// so none gets more than half and there are always some left for the next.
func (c *Client) acquireSlot() bool {
	if c.machine.slots >= c.table.freeSlots {
		return false
	}
	c.machine.slots++
	c.table.freeSlots--
	return true
}

func (c *Client) releaseSlot() {
	c.machine.slots--
	c.table.freeSlots++
}
