package latest

import "context"

// FanOut sets all the target signals after each receive on source, until ctx is done.
func FanOut(ctx context.Context, source <-chan struct{}, targets ...Signal) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-source:
		}
		for _, s := range targets {
			s.Set()
		}
	}
}
