package fleet

import "net/netip"

// loopback represents all loopback addresses.
var loopback = netip.AddrFrom4([4]byte{127, 0, 0, 1})

// Party maps addr to a key for per-source limits. All addresses that one machine can freely switch between map to the
// same key, so that it cannot evade a limit by changing its address. A party is a single IPv4 address, an IPv6 /64
// network, or all loopback addresses.
func Party(addr netip.Addr) netip.Addr {
	addr = addr.Unmap().WithZone("")
	if addr.IsLoopback() {
		return loopback
	}
	if addr.Is4() || !addr.IsValid() {
		return addr
	}
	p, _ := addr.Prefix(64) // This cannot fail for a valid IPv6 address.
	return p.Addr()
}

// PartyOf returns the [Party] of an "ip:port" string, such as a connection's remote address. All strings that cannot be
// parsed belong to the same party.
func PartyOf(address string) netip.Addr {
	addr, _ := netip.ParseAddrPort(address)
	return Party(addr.Addr())
}
