package joinclient

import "syscall"

// These are IPV6_ADDR_PREFERENCES and IPV6_PREFER_SRC_PUBLIC of RFC 5014.
const (
	ipv6AddrPreferences = 72
	ipv6PreferSrcPublic = 2
)

// preferStableAddress is a net.Dialer.Control that makes the kernel avoid a temporary IPv6 address as the source. The
// source becomes the machine's address, and a temporary one expires within days.
func preferStableAddress(_, _ string, conn syscall.RawConn) error {
	return conn.Control(func(fd uintptr) {
		// This fails for IPv4, which has no such addresses.
		_ = syscall.SetsockoptInt(int(fd), syscall.IPPROTO_IPV6, ipv6AddrPreferences, ipv6PreferSrcPublic) // #nosec G115 -- descriptors are small
	})
}
