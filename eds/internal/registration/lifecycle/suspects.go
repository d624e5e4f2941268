package lifecycle

import (
	"context"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/rollcall-fleet/rollcall/internal/util/periodic"
)

const (
	suspectInterval       = time.Second
	maxConcurrentSuspects = 16 // Questions to the other servers that may be in flight at once.
)

// suspectLoop keeps asking the other EDS servers about suspected endpoints until ctx is done. An endpoint is suspected
// if it refused a connection while those servers could not be reached. Depending on their answers, the Store restores
// or ends its registration.
func (t *Tracker) suspectLoop(ctx context.Context) {
	periodic.Every(ctx, suspectInterval, func() {
		var asking errgroup.Group
		asking.SetLimit(maxConcurrentSuspects)
		suspects, revision := t.Store.Suspects()
		for _, endpoint := range suspects {
			asking.Go(func() error {
				t.Store.Observe(endpoint, revision, t.AskPeers(ctx, endpoint))
				return nil
			})
		}
		_ = asking.Wait() // The goroutines never return an error.
	})
}
