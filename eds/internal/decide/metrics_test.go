package decide

import (
	"maps"
	"testing"

	"github.com/rollcall-fleet/rollcall/eds/internal/override"
	"github.com/rollcall-fleet/rollcall/eds/internal/override/route"
	"github.com/rollcall-fleet/rollcall/eds/internal/registry"
	"github.com/rollcall-fleet/rollcall/fleet"
	"github.com/rollcall-fleet/rollcall/internal/util/metric/metrictest"
)

func TestServiceWithoutEndpointsReportsZeroInItsMetrics(t *testing.T) {
	f := NewFeed()
	f.latest.Store(&registry.Snapshot{Services: []*registry.Service{{Name: "web"}}, Routes: new(route.Table)})
	for _, name := range []string{"rollcall_endpoints", "rollcall_guard_held", "rollcall_guard_contradicted"} {
		if got := metrictest.Values(t, f.Metrics(), name); !maps.Equal(got, map[string]float64{"web": 0}) {
			t.Errorf("%s is %v, want 0 for web", name, got)
		}
	}
}

func TestMetricsReportTheLatestSnapshot(t *testing.T) {
	f := NewFeed()
	f.latest.Store(&registry.Snapshot{
		Knowledge: registry.Conditions{Settled: true}.Knowledge(),
		Members:   []*fleet.Member{{}, {}, {Quarantine: "rejected"}},
		Routes:    new(route.Table),
		Services: []*registry.Service{
			{Name: "shop", Mode: override.Pin},
			{Name: "web", Mode: override.Auto, Guard: &registry.Guard{Held: 3, Contradicted: 1}},
		},
	})
	for name, want := range map[string]map[string]float64{
		"rollcall_settled":             {"": 1},
		"rollcall_isolated":            {"": 0},
		"rollcall_members_quarantined": {"": 1},
		"rollcall_guard_held":          {"shop": 0, "web": 3},
		"rollcall_guard_contradicted":  {"shop": 0, "web": 1},
		"rollcall_overrides":           {"merge": 0, "pin": 1},
	} {
		if got := metrictest.Values(t, f.Metrics(), name); !maps.Equal(got, want) {
			t.Errorf("%s is %v, want %v", name, got, want)
		}
	}
}
