package joinserver

import (
	"net/netip"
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

// HasDeparted reports whether the machine that had an address at the given time has left the fleet or was revoked. It ignores
// the addresses that machines report themselves, with which one could hide the failure of another.
func (r *Roster) HasDeparted(addr netip.Addr, at time.Time) bool {
	var isInUse, wasVacated bool
	for _, m := range r.byAddress[addr] {
		switch {
		case m.Address != addr:
		case m.isInFleet():
			isInUse = true
		case m.RevokedAt.After(at), m.LeftAt.After(at):
			return true
		default:
			wasVacated = true
		}
	}
	return wasVacated && !isInUse
}
