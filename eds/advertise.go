package eds

import (
	"net"
	"net/netip"
)

// advertisedAddr returns the address at which other machines reach a listener, or "" if they cannot.
func advertisedAddr(listenAddr net.Addr, gossip netip.AddrPort) string {
	addr, err := netip.ParseAddrPort(listenAddr.String())
	switch {
	// A loopback listener is only usable if the whole fleet is on this machine, and so gossips on loopback too.
	case err != nil, addr.Addr().IsLoopback() && !gossip.Addr().IsLoopback():
		return ""
	case addr.Addr().IsUnspecified():
		return netip.AddrPortFrom(gossip.Addr(), addr.Port()).String()
	default:
		return addr.String()
	}
}

// withIP replaces the IP address in addr, which is an ip:port, to translate it across 1:1 NAT. It returns addr unchanged
// if ip is the zero value or addr is empty.
func withIP(addr string, ip netip.Addr) string {
	listener, err := netip.ParseAddrPort(addr)
	if err != nil || !ip.IsValid() {
		return addr
	}
	return netip.AddrPortFrom(ip, listener.Port()).String()
}

// localAPI returns the address at which this machine reaches its own server, given the address that other machines use.
// Not every NAT lets a machine connect to its own public address.
func localAPI(opts Options, advertised string) string {
	if !opts.Machines.PublicIP.IsValid() {
		return advertised
	}
	if opts.HTTP.Addr().IsUnspecified() {
		return withIP(advertised, opts.Gossip.Addr())
	}
	return withIP(advertised, opts.HTTP.Addr())
}
