package joinserver

import (
	"net/netip"
	"slices"
	"time"
)

// MachineAt returns the name and the main address of the machine that has reported addr, which may be its public
// address. It returns zero values unless exactly one machine in the fleet has.
func (r *Roster) MachineAt(addr netip.Addr) (name string, main netip.Addr) {
	for _, m := range r.byAddress[addr] {
		if !m.isInFleet() {
			continue
		}
		if name != "" {
			return "", netip.Addr{}
		}
		name, main = m.Name, m.Address
	}
	return name, main
}

// teardownPeriod is how long the processes of a machine may keep running after it has departed.
const teardownPeriod = 10 * time.Minute

// HasDeparted reports whether the machine that had an address at the given time has left the fleet or was revoked. It ignores
// the addresses that machines report themselves, with which one could hide the failure of another.
func (r *Roster) HasDeparted(addr netip.Addr, at time.Time) bool {
	earliest := at.Add(-teardownPeriod)
	return slices.ContainsFunc(r.byAddress[addr], func(m *Machine) bool {
		return m.Address == addr && (m.RevokedAt.After(earliest) || m.LeftAt.After(earliest))
	})
}
