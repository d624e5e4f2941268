// Package backoff implements the exponential backoff that retry loops throughout rollcall use. It keeps no state: the
// caller stores the previous delay, and resets the backoff by setting that delay to zero.
package backoff

import (
	"context"
	"time"
)

// Next returns the delay that follows previous. That is twice previous, but at least minDelay and at most maxDelay, so
// a previous delay of zero yields minDelay. If the two limits conflict, maxDelay wins.
func Next(previous, minDelay, maxDelay time.Duration) time.Duration {
	return min(max(2*previous, minDelay), maxDelay)
}

// Sleep waits for delay and returns nil. If ctx is done first, it returns the context's error.
func Sleep(ctx context.Context, delay time.Duration) error {
	select {
	case <-time.After(delay):
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}
