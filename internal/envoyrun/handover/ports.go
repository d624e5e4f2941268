package handover

import (
	"cmp"
	"context"
	"errors"
	"net"
	"net/netip"
	"os"
	"syscall"

	"golang.org/x/sys/unix"
)

// Listen opens a TCP port that other generations can open too. It accepts only the IP version of addr.
func Listen(addr netip.AddrPort) (net.Listener, error) {
	return listen("tcp6", addr, allowSharing)
}

// CheckPort returns an error if this process could not share a port.
func CheckPort(addr netip.AddrPort) error { return tryBind(addr, allowSharing) }

// WouldSharePort reports whether a port already has a listener with which this process would share it.
func WouldSharePort(addr netip.AddrPort) bool {
	exclusiveErr := tryBind(addr, func(int) error { return nil })
	return errors.Is(exclusiveErr, unix.EADDRINUSE) && CheckPort(addr) == nil
}

func allowSharing(fd int) error { return unix.SetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_REUSEPORT, 1) }

// tryBind calls prepare with a new socket, binds the socket and closes it. It never listens, because a listener would take
// connections away from the Envoy that serves the port.
func tryBind(addr netip.AddrPort, prepare func(fd int) error) error {
	var sockaddr unix.Sockaddr = &unix.SockaddrInet6{Addr: addr.Addr().As16(), Port: int(addr.Port())}
	if isIPv4(addr) {
		sockaddr = &unix.SockaddrInet4{Addr: addr.Addr().As4(), Port: int(addr.Port())}
	}
	errBound := errors.New("the port is available")
	_, err := listen("tcp", addr, func(fd int) error {
		if err := prepare(fd); err != nil {
			return err
		}
		return cmp.Or(os.NewSyscallError("bind", unix.Bind(fd, sockaddr)), errBound)
	})
	if errors.Is(err, errBound) {
		return nil
	}
	return err
}

// listen calls prepare with the unbound socket, and closes the socket if that returns an error. network applies
// only to an IPv6 address.
func listen(network string, addr netip.AddrPort, prepare func(fd int) error) (net.Listener, error) {
	config := net.ListenConfig{Control: func(_, _ string, raw syscall.RawConn) (err error) {
		controlErr := raw.Control(func(descriptor uintptr) {
			err = prepare(int(descriptor)) // #nosec G115 -- descriptors are small
		})
		return cmp.Or(controlErr, err)
	}}
	config.SetMultipathTCP(false) // The socket must be of the same kind as those of Envoy, whose ports it checks.
	if isIPv4(addr) {
		network = "tcp4" // Go would otherwise accept IPv6 on 0.0.0.0 as well.
	}
	return config.Listen(context.Background(), network, addr.String())
}

func isIPv4(addr netip.AddrPort) bool { return addr.Addr().Unmap().Is4() }
