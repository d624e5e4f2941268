package periodic_test

import (
	"context"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rollcall-fleet/rollcall/internal/util/periodic"
)

func TestCallsKeepTheirScheduleAfterASlowCallAndStopWithTheContext(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), 65*time.Second)
		defer cancel()
		start := time.Now()
		var seconds []float64
		periodic.Every(ctx, 10*time.Second, func() {
			seconds = append(seconds, time.Since(start).Seconds())
			if len(seconds) == 2 {
				time.Sleep(25 * time.Second)
			}
		})
		if want := []float64{10, 20, 45, 50, 60}; !slices.Equal(seconds, want) {
			t.Errorf("the calls came after %v seconds, want %v", seconds, want)
		}
		if took := time.Since(start); took != 65*time.Second {
			t.Errorf("Every returned after %v, want it to return when the context ends", took)
		}
	})
}
