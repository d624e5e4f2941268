package latest

import "context"

// FanOut sets all the target signals after each receive on source, until ctx is done.
func FanOut(ctx context.Context, from <-chan struct{}, to ...Signal) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-from:
		}
		for _, s := range to {
			s.Set()
		}
	}
}
