// Package localaddr determines whether an IP address belongs to this machine.
package localaddr

import (
	"errors"
	"net"
	"net/netip"
	"syscall"
)

// Has reports whether addr is an active address of this machine. It connects a UDP socket, which sends nothing, and
// checks whether the kernel chooses addr itself or a loopback address as the source. If the kernel cannot tell, Has
// returns true.
func Has(addr netip.Addr) bool {
	if addr.Unmap().IsLoopback() {
		return true
	}
	const discard = 9 // Any port would do.
	conn, err := net.DialUDP("udp", nil, net.UDPAddrFromAddrPort(netip.AddrPortFrom(addr, discard)))
	if err != nil {
		return !errors.Is(err, syscall.ENETUNREACH) && !errors.Is(err, syscall.EHOSTUNREACH) &&
			!errors.Is(err, syscall.EADDRNOTAVAIL)
	}
	defer conn.Close()
	from := conn.LocalAddr().(*net.UDPAddr).AddrPort().Addr().Unmap()
	return from == addr.Unmap() || from.IsLoopback()
}
