package openconns

import (
	"errors"
	"net"
	"net/netip"
	"slices"
	"syscall"
	"testing"
)

func TestConnectionIsListedBeforeItsHandshakeIsComplete(t *testing.T) {
	// With TCP_DEFER_ACCEPT, the kernel completes a handshake only when data arrives.
	config := net.ListenConfig{Control: func(_, _ string, raw syscall.RawConn) error {
		var optionErr error
		err := raw.Control(func(fd uintptr) {
			optionErr = syscall.SetsockoptInt(int(fd), syscall.IPPROTO_TCP, syscall.TCP_DEFER_ACCEPT, 60)
		})
		return errors.Join(err, optionErr)
	}}
	config.SetMultipathTCP(false)
	ln, err := config.Listen(t.Context(), "tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer ln.Close()
	conn, err := net.Dial("tcp", ln.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()

	got, err := listConnections("self", netip.MustParseAddrPort(ln.Addr().String()))
	want := []netip.AddrPort{netip.MustParseAddrPort(conn.LocalAddr().String())}
	if err != nil || !slices.Equal(got, want) {
		t.Errorf("the connections are from %v (%v), want %v", got, err, want)
	}
}
