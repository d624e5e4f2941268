package timeseries

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rollcall-fleet/rollcall/client"
	"github.com/rollcall-fleet/rollcall/eds/internal/loadstats"
	"github.com/rollcall-fleet/rollcall/eds/internal/registry"
	"github.com/rollcall-fleet/rollcall/fleet"
)

func TestEachPointHasWhatCallersGot(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store := New(Options{
			TakeRequests: func() map[string]loadstats.Requests { return nil },
			Servers:      func() []*fleet.Member { return nil },
			TakeCallers: func(time.Time) map[string]client.Callers {
				return map[string]client.Callers{"web": {Requests: 9, ServerErrors: 2, Unanswered: 1, MedianMillis: 3, P95Millis: 40}}
			},
		})
		store.Observe(&registry.Snapshot{Services: []*registry.Service{{Name: "idle"}, {Name: "web"}}}, time.Now())
		for range Points {
			time.Sleep(Interval)
			store.AddPoint(t.Context())
		}
		time.Sleep(2 * Interval) // The process is paused.
		store.AddPoint(t.Context())

		point := CallerPoint{Requests: 9, ServerErrors: 2, Unanswered: 1, MedianMillis: 3, P95Millis: 40}
		_, list := store.Read(3, []string{"idle", "web"})
		if list[0].Callers != nil || !slices.Equal(list[1].Callers, []CallerPoint{point, {}, point}) {
			t.Errorf("the series are %+v", list)
		}
	})
}
