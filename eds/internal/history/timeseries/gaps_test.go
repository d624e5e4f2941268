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

func TestStartAndPauseAndThePointAfterItAreGaps(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store := New(Options{
			TakeRequests: func() map[string]loadstats.Requests { return nil },
			Servers:      func() []*fleet.Member { return nil },
		})
		store.Observe(&registry.Snapshot{}, time.Now())
		for _, intervals := range []time.Duration{1, 1, 3, 1, 1} {
			time.Sleep(intervals * Interval)
			store.AddPoint(t.Context())
		}
		gaps, since := store.Gaps(7)
		if !slices.Equal(gaps, []int{0, 2, 3, 4, 5}) || time.Since(since) != 2*Interval {
			t.Errorf("the gaps are %v, and ended %s ago", gaps, time.Since(since))
		}
	})
}

func TestRequestRateCoversOnlyTheTimeSinceAStartOrAPause(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var reported uint64
		store := New(Options{
			TakeRequests: func() map[string]loadstats.Requests { return nil },
			Servers:      func() []*fleet.Member { return nil },
			TakeCallers: func(time.Time) map[string]client.Callers {
				return map[string]client.Callers{"api": {Requests: 1}, "web": {Requests: reported}}
			},
		})
		store.Observe(&registry.Snapshot{Services: []*registry.Service{{Name: "api"}, {Name: "web"}}}, time.Now())
		for i, step := range []struct {
			after    time.Duration
			reported uint64
			seconds  int // That the sample covers, at 8 requests a second.
		}{
			{time.Second, 0, 0}, {Interval, 30, 0}, {Interval, 80, 10}, {Interval, 80, 20},
			{time.Minute, 80, 0}, {time.Second, 160, 0}, {Interval, 320, 0}, // The reports of a pause arrive late.
			{Interval, 80, 10}, {Interval, 80, 20}, {Interval, 80, 30}, {Interval, 80, 40}, {Interval, 80, 50},
		} {
			time.Sleep(step.after)
			reported = step.reported
			store.AddPoint(t.Context())
			want := client.RequestSample{Requests: uint64(8 * step.seconds), Seconds: step.seconds}
			if got := store.RequestsSinceGap("web"); got == nil || *got != want {
				t.Fatalf("after step %d, the sample is %+v, want %+v", i, got, want)
			}
		}
		if all := store.RequestsSinceGap(""); all.Requests != 405 {
			t.Errorf("the sample of all services is %+v", all)
		}
		time.Sleep(Interval)
		store.AddPoint(t.Context())
		if got := store.RequestsSinceGap("web"); got != nil {
			t.Errorf("a whole minute is partial: %+v", got)
		}
	})
}
