package eds

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/rollcall-fleet/rollcall/eds/internal/override"
	"github.com/rollcall-fleet/rollcall/eds/internal/readers/status"
	"github.com/rollcall-fleet/rollcall/eds/internal/registry"
	"github.com/rollcall-fleet/rollcall/internal/util/backoff"
	"github.com/rollcall-fleet/rollcall/internal/util/latest"
)

// renameCheckInterval limits how often renameTracker goes through all members while a machine is drained.
const renameCheckInterval = 100 * time.Millisecond

// renameTracker feeds Snapshots to a status.RenameTracker, for the status report.
type renameTracker struct {
	overrides *override.Store
	latest    latest.Value[*registry.Snapshot]
	renamed   atomic.Pointer[[]status.RenamedMachine]
}

func newRenameTracker(overrides *override.Store) *renameTracker {
	r := &renameTracker{overrides: overrides, latest: latest.New[*registry.Snapshot]()}
	r.renamed.Store(new([]status.RenamedMachine))
	return r
}

func (r *renameTracker) current() []status.RenamedMachine { return *r.renamed.Load() }

func (r *renameTracker) run(ctx context.Context) {
	var tracker status.RenameTracker
	for {
		select {
		case <-ctx.Done():
			return
		case snap := <-r.latest:
			active, _ := r.overrides.Active()
			r.renamed.Store(new(tracker.Observe(snap, active)))
		}
		_ = backoff.Sleep(ctx, renameCheckInterval) // The select above notices if ctx is done.
	}
}
