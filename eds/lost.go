package eds

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/rollcall-fleet/rollcall/eds/internal/controller/checkpoint"
	"github.com/rollcall-fleet/rollcall/eds/internal/readers/status"
	"github.com/rollcall-fleet/rollcall/eds/internal/registry"
	"github.com/rollcall-fleet/rollcall/internal/database"
	"github.com/rollcall-fleet/rollcall/internal/util/latest"
)

// lossTracker tracks which endpoints each service has recently lost, for the status report. It stores the losses on
// disk, so that they survive a restart.
type lost struct {
	latest latest.Value[*registry.Snapshot]
	seen   atomic.Pointer[status.Losses]
	memory status.Memory // Owned by run.
	kept   *checkpoint.Kept[*status.Loss]
}

func openLost(opts Options, db database.Transactor, unreadable func(kind string)) (*lost, error) {
	kept := checkpoint.NewLosses(db, unreadable, opts.Logger)
	past, err := kept.Recall()
	if err != nil {
		return nil, err
	}
	l := &lost{latest: latest.New[*registry.Snapshot](), memory: status.NewMemory(past), kept: kept}
	l.seen.Store(new(status.Losses))
	return l, nil
}

// components returns the components that process Snapshots and write the losses to disk.
func (l *lost) parts() []part {
	return []part{{name: "losses", run: l.run, follow: l.latest.Put}, {name: "losses on disk", run: l.kept.Run}}
}

func (l *lost) run(ctx context.Context) {
	for {
		select {
		case <-ctx.Done():
			return
		case snap := <-l.latest:
			// A zero time means that the fleet is not known yet.
			if seen := l.memory.See(time.Now(), snap); !seen.Began.IsZero() {
				l.seen.Store(&seen)
				l.kept.Update(seen.Of)
			}
		}
	}
}
