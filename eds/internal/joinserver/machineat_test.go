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

func TestMachineHasDepartedUnlessAnotherHadTakenItsAddress(t *testing.T) {
	addr, at := netip.MustParseAddr("10.0.0.5"), time.Now()
	earlier, later := at.Add(-time.Hour), at.Add(time.Hour)
	for name, tt := range map[string]struct {
		machines []Machine
		want     bool
	}{
		"no machine has the address":                     {nil, false},
		"it is in the fleet":                             {[]Machine{{Address: addr}}, false},
		"it has just left":                               {[]Machine{{Address: addr, LeftAt: at.Add(-time.Minute)}}, true},
		"a host that never joined has taken its address": {[]Machine{{Address: addr, LeftAt: earlier}}, false},
		"it was revoked and then replaced":               {[]Machine{{Address: addr}, {Address: addr, RevokedAt: later}}, true},
		"only its predecessor was revoked":               {[]Machine{{Address: addr, RevokedAt: earlier}, {Address: addr}}, false},
		"a revoked machine only claimed it":              {[]Machine{{Addresses: []netip.Addr{addr}, RevokedAt: later}}, false},
	} {
		if got := newRoster(tt.machines).HasDeparted(addr, at); got != tt.want {
			t.Errorf("%s: HasDeparted returned %v", name, got)
		}
	}
}
