package latejoin_test

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rollcall-fleet/rollcall/internal/latejoin"
)

func TestOnlyAProcessThatNeverHadAServerIsRestarted(t *testing.T) {
	const joinsAfter, stoppedAfter = time.Minute, time.Hour
	for name, c := range map[string]struct {
		allows       bool
		hasServerFor time.Duration
		exitTakes    time.Duration
		want         error
	}{
		"it never had a server":          {allows: true, want: latejoin.ErrRestart},
		"it has a server":                {allows: true, hasServerFor: stoppedAfter},
		"it has lost its server":         {allows: true, hasServerFor: 5 * time.Second},
		"it does not allow a restart":    {},
		"it is stopped while it is busy": {allows: true, exitTakes: stoppedAfter},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				began := time.Now()
				ctx, cancel := context.WithTimeout(t.Context(), stoppedAfter)
				defer cancel()
				hasJoined := func() bool { return time.Since(began) > joinsAfter }
				err := latejoin.Run(ctx, hasJoined, func(ctx context.Context) error {
					if c.allows {
						latejoin.Allow(ctx, latejoin.Process{HasServer: func() bool { return time.Since(began) < c.hasServerFor }})
					}
					<-ctx.Done()
					time.Sleep(c.exitTakes)
					return nil
				})
				ranFor := time.Since(began)
				if !errors.Is(err, c.want) || ranFor < joinsAfter || (c.want == nil && ranFor < stoppedAfter) {
					t.Errorf("after %s the result is %v, want %v", ranFor, err, c.want)
				}
			})
		})
	}
}
