package timeseries

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rollcall-fleet/rollcall/eds/internal/loadstats"
	"github.com/rollcall-fleet/rollcall/eds/internal/registry"
	"github.com/rollcall-fleet/rollcall/fleet"
)

func TestPauseAndThePointAfterItAreGaps(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store := New(Options{
			TakeRequests: func() map[string]loadstats.Requests { return nil },
			Servers:      func() []*fleet.Member { return nil },
		})
		store.Observe(&registry.Snapshot{}, time.Now())
		for _, intervals := range []time.Duration{1, 3, 1, 1} {
			time.Sleep(intervals * Interval)
			store.AddPoint(t.Context())
		}
		gaps, since := store.Gaps(6)
		if !slices.Equal(gaps, []int{1, 2, 3, 4}) || time.Since(since) != 2*Interval {
			t.Errorf("the gaps are %v, and ended %s ago", gaps, time.Since(since))
		}
	})
}
