package joinserver

import (
	"net/netip"
	"testing"
	"time"
)

func TestPublicAddressIdentifiesAMachineUnlessItIsShared(t *testing.T) {
	ip := netip.MustParseAddr
	own, shared := ip("192.0.2.1"), ip("192.0.2.2")
	roster := newRoster([]Machine{
		{Name: "old", Address: own, RevokedAt: time.Now()},
		{Name: "web-1", Address: ip("10.0.0.5"), Addresses: []netip.Addr{own, shared}},
		{Name: "web-2", Address: ip("10.0.0.6"), Addresses: []netip.Addr{shared}},
	})
	if name, main := roster.MachineAt(own); name != "web-1" || main != ip("10.0.0.5") {
		t.Errorf("%s belongs to %q at %s", own, name, main)
	}
	if name, _ := roster.MachineAt(shared); name != "" {
		t.Errorf("the shared address belongs to %q", name)
	}
}
