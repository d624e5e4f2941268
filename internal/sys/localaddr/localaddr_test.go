package localaddr

import (
	"net"
	"net/netip"
	"testing"
)

func TestTheAddressesOfThisMachineAreItsOwn(t *testing.T) {
	all, err := net.InterfaceAddrs()
	if err != nil {
		t.Fatal(err)
	}
	for _, a := range all {
		prefix, err := netip.ParsePrefix(a.String())
		if err != nil || prefix.Addr().IsLinkLocalUnicast() { // which wants a zone
			continue
		}
		if !Has(prefix.Addr()) {
			t.Errorf("%s is not its own", prefix.Addr())
		}
	}
	if !Has(netip.MustParseAddr("127.0.0.77")) {
		t.Error("a loopback address is not its own")
	}
	if other := netip.MustParseAddr("192.0.2.1"); Has(other) { // of a network for documentation
		t.Errorf("%s is its own", other)
	}
}
