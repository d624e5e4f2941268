package latest

import "context"

// Spread sets each of to after from was received, until ctx ends.
func Spread(ctx context.Context, from <-chan struct{}, to ...Signal) {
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
