// Package localaddr determines whether an IP address belongs to this machine.
package localaddr

import (
	"errors"
	"net"
	"net/netip"
	"slices"
	"syscall"
)

// NonlocalBindFile is where rollcall init saves the kernel setting that lets processes bind any address.
const NonlocalBindFile = "/etc/sysctl.d/60-rollcall-bind.conf"

// Has reports whether addr is an active address of this machine. It connects a UDP socket, which sends nothing, and
// checks whether the kernel chooses addr itself or a loopback address as the source. If the kernel cannot tell, Has
// returns true. If the machine has several IPv4 addresses in one subnet, the kernel always chooses the first, so Has
// falls back to IsAssigned.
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
	return from == addr.Unmap() || from.IsLoopback() || IsAssigned(addr)
}

// IsAssigned reports whether addr is assigned to an interface of this machine. Unlike Has, it returns false if it cannot
// tell.
func IsAssigned(addr netip.Addr) bool {
	// Binding is a cheap way to rule out most foreign addresses, but not all: it also succeeds for a broadcast address,
	// and for any address with ip_nonlocal_bind.
	conn, err := net.ListenUDP("udp", net.UDPAddrFromAddrPort(netip.AddrPortFrom(addr.Unmap(), 0)))
	if err != nil {
		return false
	}
	_ = conn.Close()
	all, _ := net.InterfaceAddrs() // The list is empty after an error.
	return slices.ContainsFunc(all, func(a net.Addr) bool {
		network, ok := a.(*net.IPNet)
		return ok && network.IP.Equal(addr.AsSlice())
	})
}
