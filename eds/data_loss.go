package eds

import (
	"time"

	"github.com/rollcall-fleet/rollcall/eds/internal/controller/checkpoint"
	"github.com/rollcall-fleet/rollcall/eds/internal/dataloss"
	"github.com/rollcall-fleet/rollcall/eds/internal/finding"
	"github.com/rollcall-fleet/rollcall/eds/internal/override"
	"github.com/rollcall-fleet/rollcall/internal/util/cmpx"
)

// openDataLoss returns the monitor that knows whether this server has lost its data, and the components that run it.
func openDataLoss(base *baseParts, overrides *override.Store, isRestored bool) (*dataloss.Monitor, []component, error) {
	store := checkpoint.NewDataLoss(base.db, base.unreadableRecords.Add, base.opts.Logger)
	saved, err := store.Load()
	if err != nil {
		return nil, nil, err
	}
	monitor := dataloss.New(dataloss.Options{
		IsRestored:     isRestored,
		OldestOverride: func() time.Time { return oldestOverride(overrides) },
		IsDismissed: func(since time.Time) bool {
			return base.dismissals.Current().Covers(string(finding.KindDataLost), "", "", since)
		},
		Save:   store.Update,
		Saved:  saved,
		Logger: base.opts.Logger,
	})
	return monitor, []component{{name: "data loss checkpoint", run: store.Run}, {name: "data loss monitor", run: monitor.Run}}, nil
}

// oldestOverride implements dataloss.Options.OldestOverride.
func oldestOverride(overrides *override.Store) (oldest time.Time) {
	for o := range overrides.Records(func(byte) bool { return true }) {
		oldest = cmpx.EarlierNonZero(oldest, o.Since)
	}
	for _, service := range overrides.TCPServices() {
		oldest = cmpx.EarlierNonZero(oldest, service.FirstPinSince)
	}
	return oldest
}

// dataLostSince returns status.Input.DataLostSince.
func (s *storeParts) dataLostSince() time.Time {
	if since, isLost := s.dataLoss.Loss(); isLost {
		return since
	}
	return time.Time{}
}
