package decide

import (
	"maps"
	"testing"

	"github.com/rollcall-fleet/rollcall/eds/internal/override/route"
	"github.com/rollcall-fleet/rollcall/eds/internal/registry"
	"github.com/rollcall-fleet/rollcall/internal/util/metric/metrictest"
)

func TestServiceWithoutEndpointsReportsZeroInItsMetrics(t *testing.T) {
	f := NewFeed()
	f.latest.Store(&registry.Snapshot{Services: []registry.Service{{Name: "web"}}, Routes: new(route.Table)})
	for _, name := range []string{"rollcall_endpoints", "rollcall_guard_held", "rollcall_guard_contradicted"} {
		if got := metrictest.Values(t, f.Metrics(), name); !maps.Equal(got, map[string]float64{"web": 0}) {
			t.Errorf("%s is %v, want 0 for web", name, got)
		}
	}
}
