package run_test

import (
	"net"
	"net/netip"
	"strings"
	"testing"

	"github.com/rollcall-fleet/rollcall/internal/run"
)

func TestCheckListenAddressReportsOnlyALoopbackListenerThatTheEndpointMisses(t *testing.T) {
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer ln.Close()
	listening := netip.MustParseAddrPort(ln.Addr().String())
	if err := run.CheckListenAddress(t.Context(), listening); err != nil {
		t.Errorf("the listener's own address: %v", err)
	}
	other := netip.AddrPortFrom(netip.MustParseAddr("127.0.0.77"), listening.Port())
	want := "the application listens only on " + listening.String() + ", but Envoy connects to " + other.String()
	if err := run.CheckListenAddress(t.Context(), other); err == nil || !strings.HasPrefix(err.Error(), want) {
		t.Errorf("another address of this machine: got %v, want %q", err, want)
	}
}
