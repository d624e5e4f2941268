package ledger

import (
	"net/netip"
	"testing"
)

func TestHostNameIsLookedUpByIPAddressWhenAnEnvoyHasNoStream(t *testing.T) {
	names := map[netip.Addr]string{netip.MustParseAddr("10.0.0.6"): "web-2", netip.MustParseAddr("10.0.0.7"): ""}
	l := New(10, testMaxNames)
	l.SetMachines(netip.MustParseAddr("10.0.0.5"), func(addr netip.Addr) string { return names[addr] })
	for addr, want := range names {
		if got := l.HostName("envoy", addr); got != want {
			t.Errorf("the machine at %s is named %q, want %q", addr, got, want)
		}
	}
}
