package backoff

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"
)

func TestDelayDoublesFromTheMinimumToTheMaximum(t *testing.T) {
	var delay time.Duration
	for i, want := range []time.Duration{1, 2, 4, 5, 5} {
		if delay = Next(delay, time.Second, 5*time.Second); delay != want*time.Second {
			t.Errorf("delay %d is %s, want %s", i+1, delay, want*time.Second)
		}
	}
}

func TestMaximumWinsOverALargerMinimum(t *testing.T) {
	if got := Next(0, time.Hour, time.Minute); got != time.Minute {
		t.Errorf("the delay is %s, want 1m0s", got)
	}
}

func TestSleepEndsAfterTheDelayOrWithTheContext(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		start := time.Now()
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		if err := Sleep(ctx, time.Second); err != nil || time.Since(start) != time.Second {
			t.Errorf("Sleep returned %v after %s, want nil after 1s", err, time.Since(start))
		}
		if err := Sleep(ctx, time.Hour); !errors.Is(err, context.DeadlineExceeded) || time.Since(start) != time.Minute {
			t.Errorf("Sleep returned %v after %s, want the context's error after 1m0s", err, time.Since(start))
		}
	})
}
