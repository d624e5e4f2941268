package joinserver

import (
	"net/netip"
	"slices"
	"time"
)

// HasServerLeft reports whether an EDS server at addr ran on a machine that has since left the fleet, and no other
// machine can run one there.
func (s *Store) HasServerLeft(addr netip.Addr) bool {
	return s.Roster().hasServerLeft(time.Now(), addr)
}

func (r *Roster) hasServerLeft(now time.Time, addr netip.Addr) bool {
	_, remaining := r.owners(now, addr, now, isServerMachine)
	return len(remaining) == 0 && slices.ContainsFunc(r.byAddress[addr.Unmap()], func(m *Machine) bool {
		return isServerMachine(m) && !m.LeftAt.IsZero()
	})
}

// formerServers returns the addresses at which no EDS server will return, because its machine is revoked or has left.
func (r *Roster) formerServers(now time.Time) (addresses []netip.Addr) {
	for _, m := range r.servers {
		for _, addr := range append([]netip.Addr{m.Address}, m.Addresses...) {
			isGone := r.IsRevokedServer(now, addr) || r.hasServerLeft(now, addr)
			if isGone && !slices.Contains(addresses, addr) {
				addresses = append(addresses, addr)
			}
		}
	}
	return addresses
}
