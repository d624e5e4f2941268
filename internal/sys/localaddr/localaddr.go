// Package localaddr tells which addresses this machine has.
package localaddr

import (
	"errors"
	"net"
	"net/netip"
	"syscall"
)

// Has reports whether addr is an address of this machine that is in use: the kernel then connects to it
// from addr itself, or from another loopback address. It sends nothing. Where the kernel cannot say, it is.
func Has(addr netip.Addr) bool {
	if addr.Unmap().IsLoopback() {
		return true
	}
	const discard = 9 // any port will do
	conn, err := net.DialUDP("udp", nil, net.UDPAddrFromAddrPort(netip.AddrPortFrom(addr, discard)))
	if err != nil {
		return !errors.Is(err, syscall.ENETUNREACH) && !errors.Is(err, syscall.EHOSTUNREACH) && !errors.Is(err, syscall.EADDRNOTAVAIL)
	}
	defer conn.Close()
	from := conn.LocalAddr().(*net.UDPAddr).AddrPort().Addr().Unmap()
	return from == addr.Unmap() || from.IsLoopback()
}
