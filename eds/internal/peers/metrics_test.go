package peers

import (
	"maps"
	"testing"
	"time"

	"github.com/google/uuid"

	"github.com/rollcall-fleet/rollcall/eds/internal/reports/observed"
	"github.com/rollcall-fleet/rollcall/eds/internal/roster"
	"github.com/rollcall-fleet/rollcall/fleet"
	"github.com/rollcall-fleet/rollcall/internal/util/metric/metrictest"
)

func TestMetricsSayHowTheOtherServersAre(t *testing.T) {
	var servers roster.List
	p := New(Options{Roster: func() roster.List { return servers }})
	for i, s := range []observed.Server{{Reached: true, Agrees: true, Offset: -2 * time.Second}, {Reached: true}, {Offset: time.Hour}} {
		p.known[uuid.UUID{byte(i)}] = &peer{Server: s, polled: true}
		servers = append(servers, roster.Server{Member: &fleet.Member{ID: uuid.UUID{byte(i)}}, State: roster.Active})
	}
	for name, want := range map[string]map[string]float64{
		"rollcall_eds_servers": {"agrees": 1, "disagrees": 1, "silent": 1}, "rollcall_clock_offset_seconds": {"": 2},
	} {
		if got := metrictest.Values(t, p.Metrics(), name); !maps.Equal(got, want) {
			t.Errorf("%s: %v, want %v", name, got, want)
		}
	}
}
