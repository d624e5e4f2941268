package registry

import (
	"testing"
	"time"

	"github.com/rollcall-fleet/rollcall/eds/internal/override"
	"github.com/rollcall-fleet/rollcall/fleet"
)

// The application is at the port 8081. The pin lists the ports 9001 and 9002, and expires after an hour.
func TestOnlyAnExpiringPinToUnknownAddressesIsPlannedMaintenance(t *testing.T) {
	pinApplication := func(in *Input) { in.Overrides[0].Endpoints[0].Addr = in.Members[0].Endpoint.Addr }
	drain := func(in *Input, addr string) { in.Overrides = append(in.Overrides, overrideFor(addr, override.Drain)) }
	for name, tt := range map[string]struct {
		change            func(*Input)
		isPage, isPlanned bool
	}{
		"a page":                 {func(*Input) {}, true, true},
		"one copy is drained":    {func(in *Input) { drain(in, "127.0.0.1:9002") }, true, true},
		"both are drained":       {func(in *Input) { drain(in, "127.0.0.1:9001"); drain(in, "127.0.0.1:9002") }, false, false},
		"no expiry":              {func(in *Input) { in.Overrides[0].Until = time.Time{} }, true, false},
		"a merged list":          {func(in *Input) { in.Overrides[0].Mode = override.Merge }, false, false},
		"no list":                {func(in *Input) { in.Overrides = nil }, false, false},
		"an address is probed":   {func(in *Input) { in.Overrides[0].Endpoints[0].Probe = true }, false, false},
		"a pinned container":     {func(in *Input) { in.Overrides[0].Endpoints[0].Tags = upstream(1, byAgent).Endpoint.Tags }, false, false},
		"a pinned application":   {pinApplication, false, false},
		"one that has just left": {func(in *Input) { pinApplication(in); in.Members[0].Liveness = fleet.Left }, false, false},
	} {
		pin := manual(override.Pin, 9001, 9002)
		pin.Until = epoch.Add(time.Hour)
		in := Input{Members: []*fleet.Member{upstream(1)}, Overrides: []override.Override{pin}}
		tt.change(&in)
		s := decideOnce(in)
		if left := s.PlannedMaintenanceLeft(epoch); s.ShowsPage() != tt.isPage || (left > 0) != tt.isPlanned {
			t.Errorf("%s: it shows a page: %t, with %s of planned maintenance left", name, s.ShowsPage(), left)
		}
	}
}
