package eds

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/rollcall-fleet/rollcall/eds/internal/controller/checkpoint"
	"github.com/rollcall-fleet/rollcall/eds/internal/readers/observed"
	"github.com/rollcall-fleet/rollcall/eds/internal/readers/status"
	"github.com/rollcall-fleet/rollcall/eds/internal/registry"
	"github.com/rollcall-fleet/rollcall/internal/util/latest"
)

// emptyServiceTracker keeps status.EmptyServices up to date for the status report, and stores it on disk.
type emptyServiceTracker struct {
	latest  latest.Value[*registry.Snapshot]
	current atomic.Pointer[status.EmptyServices]
	store   *checkpoint.Map[observed.EmptyService]
}

func openEmptyServiceTracker(base *baseParts) (*emptyServiceTracker, error) {
	store := checkpoint.NewEmptyServices(base.db, base.unreadableRecords.Add, base.opts.Logger)
	saved, err := store.Load()
	if err != nil {
		return nil, err
	}
	t := &emptyServiceTracker{latest: latest.New[*registry.Snapshot](), store: store}
	t.current.Store(new(status.EmptyServices(saved)))
	return t, nil
}

func (t *emptyServiceTracker) components() []component {
	return []component{
		{name: "empty services on disk", run: t.store.Run},
		{name: "empty services", run: t.run, onSnapshot: t.latest.Put},
	}
}

func (t *emptyServiceTracker) run(ctx context.Context) {
	previous := new(registry.Snapshot)
	for {
		select {
		case <-ctx.Done():
			return
		case snap := <-t.latest:
			if snap.Knowledge.MayServe() {
				empty := t.current.Load().Observe(time.Now(), previous, snap)
				t.current.Store(&empty)
				t.store.Update(empty)
				previous = snap
			}
		}
	}
}
