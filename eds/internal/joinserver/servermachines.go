package joinserver

import (
	"net/netip"
	"slices"
	"time"
)

// HasServerLeft reports whether an EDS server at addr ran on a machine that has since left the fleet, and no other
// machine can run one there.
func (s *Store) HasServerLeft(addr netip.Addr) bool {
	now := time.Now()
	machines := s.Roster()
	_, remaining := machines.owners(now, addr, now, isServerMachine)
	return len(remaining) == 0 && slices.ContainsFunc(machines.byAddress[addr.Unmap()], func(m *Machine) bool {
		return isServerMachine(m) && m.hasLeft()
	})
}

// serverAddresses returns the sorted addresses of the machines that are still in the fleet and may run an EDS server.
func (r *Roster) serverAddresses() (addresses []netip.Addr) {
	for _, m := range r.servers {
		if m.isInFleet() {
			addresses = append(addresses, m.Address)
			addresses = append(addresses, m.Addresses...)
		}
	}
	slices.SortFunc(addresses, netip.Addr.Compare)
	return slices.Compact(addresses)
}

// ServerMachineName returns the name of the machine at addr that joined to run an EDS server. It returns false if there
// is none, or if it has left the fleet or was revoked. The name is empty if it is ambiguous, because operators are
// advised to revoke that machine.
func (s *Store) ServerMachineName(addr netip.Addr) (string, bool) {
	now := time.Now()
	_, remaining := s.Roster().owners(now, addr, now, isServerMachine)
	if len(remaining) == 0 {
		return "", false
	}
	if len(remaining) > 1 {
		remaining = slices.DeleteFunc(remaining, func(m *Machine) bool { return m.Address != addr.Unmap() })
	}
	if len(remaining) != 1 {
		return "", true
	}
	return remaining[0].Name, true
}
