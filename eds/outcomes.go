package eds

import (
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/rollcall-fleet/rollcall/eds/internal/controller/checkpoint"
	"github.com/rollcall-fleet/rollcall/eds/internal/readers/outcomes"
)

// openOutcomes creates the tracker of what callers got, and the component that saves its conclusions. The time series
// closes the tracker's intervals, so that each of them is exactly one point.
func openOutcomes(base *baseParts) (*outcomes.Tracker, component, error) {
	store := checkpoint.NewOutcomes(base.db, base.unreadableRecords.Add, base.opts.Logger)
	saved, err := store.Load()
	if err != nil {
		return nil, component{}, err
	}
	tracker := outcomes.New(time.Now(), saved, outcomes.Options{
		Snapshot:  base.feed.Snapshot,
		MaxFailed: base.opts.MaxFailed,
		Save:      store.Update,
	})
	return tracker, component{name: "outcomes on disk", run: store.Run, metrics: []prometheus.Collector{tracker.Metrics()}}, nil
}
