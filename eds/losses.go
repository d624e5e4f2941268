package eds

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/rollcall-fleet/rollcall/eds/internal/controller/checkpoint"
	"github.com/rollcall-fleet/rollcall/eds/internal/readers/observed"
	"github.com/rollcall-fleet/rollcall/eds/internal/readers/status"
	"github.com/rollcall-fleet/rollcall/eds/internal/registry"
	"github.com/rollcall-fleet/rollcall/fleet"
	"github.com/rollcall-fleet/rollcall/internal/database"
	"github.com/rollcall-fleet/rollcall/internal/util/latest"
)

// lossTracker records, for the status report, which endpoints each service has recently lost, meaning that they went
// down unexpectedly and have not been replaced. It feeds Snapshots to a status.LossTracker and stores the result on
// disk, so that it survives a restart.
type lossTracker struct {
	latest  latest.Value[*registry.Snapshot]
	current atomic.Pointer[status.Losses]
	tracker status.LossTracker // Owned by run.
	store   *checkpoint.Map[*observed.Loss]
}

func openLossTracker(
	opts Options,
	db database.Transactor,
	onUnreadable func(kind string),
	isRevoked func(*fleet.Member) bool,
) (*lossTracker, error) {
	store := checkpoint.NewLosses(db, onUnreadable, opts.Logger)
	prior, err := store.Load()
	if err != nil {
		return nil, err
	}
	l := &lossTracker{latest: latest.New[*registry.Snapshot](), tracker: status.NewLossTracker(prior), store: store}
	l.tracker.IsRevoked = isRevoked
	l.current.Store(new(status.Losses))
	return l, nil
}

// components returns the components that process Snapshots and write the losses to disk.
func (l *lossTracker) components() []component {
	return []component{{name: "losses", run: l.run, onSnapshot: l.latest.Put}, {name: "losses on disk", run: l.store.Run}}
}

func (l *lossTracker) run(ctx context.Context) {
	for {
		select {
		case <-ctx.Done():
			return
		case snap := <-l.latest:
			// A zero time means that the fleet is not known yet.
			if losses := l.tracker.Observe(time.Now(), snap); !losses.TrackedSince.IsZero() {
				l.current.Store(&losses)
				l.store.Update(losses.ByService)
			}
		}
	}
}
