package run

import (
	"context"
	"errors"
	"log/slog"
	"net/netip"
	"slices"
	"testing"
	"testing/synctest"
	"time"
)

func TestProgramIsSeenSoonAfterItServes(t *testing.T) {
	for _, starts := range []time.Duration{0, 30 * time.Millisecond, 200 * time.Millisecond, 10 * time.Second} {
		synctest.Test(t, func(t *testing.T) {
			begin, checks := time.Now(), 0
			e := Endpoint{HealthInterval: time.Second, HealthTimeout: time.Second, Logger: slog.New(slog.DiscardHandler)}
			e.Health.Check = withoutBody(func(context.Context) error {
				if checks++; time.Since(begin) < starts {
					return errors.New("connection refused")
				}
				return nil
			})
			ctx, cancel := context.WithCancel(t.Context())
			defer cancel()
			results := make(chan error)
			go e.runChecks(ctx, results, func() int { return 0 }, "")
			for <-results != nil {
			}
			if late := time.Since(begin) - starts; late > min(starts/4+minStartupInterval, maxStartupInterval) {
				t.Errorf("a program that starts within %s is seen %s later", starts, late)
			}
			if most := 15 + int(starts/maxStartupInterval); checks > most {
				t.Errorf("a program that starts within %s is checked %d times, want %d at most", starts, checks, most)
			}
		})
	}
}

func TestTheTimeBetweenChecksFollowsWhoWatches(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var checks []time.Duration
		begin := time.Now()
		h := Health{Check: withoutBody(func(context.Context) error {
			checks = append(checks, time.Since(begin))
			return nil
		})}
		every := func() time.Duration { return time.Duration(len(checks)) * time.Second }
		ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
		defer cancel()
		Watch(ctx, "shop", netip.AddrPort{}, h, every, slog.New(slog.DiscardHandler), func(Verdict, error) {})
		if want := []time.Duration{0, time.Second, 3 * time.Second}; !slices.Equal(checks, want) {
			t.Errorf("it is checked after %v, want %v", checks, want)
		}
	})
}
