// Package periodic calls a function at a fixed interval.
package periodic

import (
	"context"
	"time"
)

// Every calls f once per interval until ctx is done, starting after the first interval. Calls never overlap: if f takes
// longer than the interval, the next call follows at once, and further missed calls are dropped.
func Every(ctx context.Context, interval time.Duration, f func()) {
	ticker := time.NewTicker(interval)
	defer ticker.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-ticker.C:
			f()
		}
	}
}
