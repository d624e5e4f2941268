package latest

import "context"

// FanOut sets every signal in to after each receive on from, until ctx is done.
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
