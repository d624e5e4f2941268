package fleet_test

import (
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/rollcall-fleet/rollcall/fleet"
)

func TestMemberWithTheLargestMetadataCanAnnounceAStop(t *testing.T) {
	m := fleet.Member{
		Role: fleet.RoleUpstream, Started: time.Now(), Service: "shop", Probe: fleet.Probe{Kind: fleet.ProbeHTTP, Path: "/"},
		Endpoint: fleet.Endpoint{Addr: netip.MustParseAddrPort("10.0.0.7:80"), Weight: fleet.MaxWeight, Health: fleet.Draining},
	}
	for fleet.CheckRoom(m, false) == nil {
		m.Probe.Path += "a"
	}
	m.Probe.Path = strings.TrimSuffix(m.Probe.Path, "a")
	m.Revision, m.StoppingAfter = 999_999, 3*365*24*time.Hour
	meta, err := fleet.Encode(m)
	if err != nil || fleet.CheckRoom(m, false) != nil {
		t.Fatalf("it does not fit: %v", err)
	}
	if got, err := fleet.Decode(meta); got.StoppingAfter != m.StoppingAfter || err != nil {
		t.Errorf("it arrives as %v, %v", got.StoppingAfter, err)
	}
}
