package joinserver

import "net/netip"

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
