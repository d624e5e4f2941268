package reconcile

import (
	"context"
	"time"

	"github.com/rollcall-fleet/rollcall/eds/internal/registry"
	"github.com/rollcall-fleet/rollcall/internal/util/latest"
)

// watchSnapshots calls f with the latest Snapshot, once per interval and whenever a new one arrives, until ctx is done. isTick tells
// the two apart. The Snapshot is empty until the first one has arrived.
func watchSnapshots(
	ctx context.Context,
	snapshots latest.Value[*registry.Snapshot],
	interval time.Duration,
	f func(snap *registry.Snapshot, isTick bool),
) {
	snap := &registry.Snapshot{}
	tick := time.NewTicker(interval)
	defer tick.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case snap = <-snapshots:
			f(snap, false)
		case <-tick.C:
			f(snap, true)
		}
	}
}
