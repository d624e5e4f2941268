package decide

import (
	"context"
	"log/slog"
	"maps"
	"testing"

	"go.etcd.io/bbolt"

	"github.com/rollcall-fleet/rollcall/eds/internal/decide/admit"
	"github.com/rollcall-fleet/rollcall/eds/internal/override"
	"github.com/rollcall-fleet/rollcall/eds/internal/probe"
	"github.com/rollcall-fleet/rollcall/fleet"
)

func newStore(t testing.TB, db *bbolt.DB) *override.Store {
	t.Helper()
	store, err := override.NewStore(db, override.Options{})
	if err != nil {
		t.Fatal(err)
	}
	return store
}

// newLoop returns a Loop that admits every member of the pool. The members in known need no challenge.
func newLoop(t testing.TB, opts Options, known []*fleet.Member) *Loop {
	t.Helper()
	opts.Logger, opts.Outliers, opts.StoresBehind = slog.New(slog.DiscardHandler), noOutliers{}, func() bool { return false }
	opts.SyncStores = func() {}
	admission, err := admit.NewAdmission(admit.AdmissionOptions{
		OnLoopback: true, Challenge: func(context.Context, *fleet.Member) bool { return true }, Known: known, Logger: opts.Logger,
	})
	if err != nil {
		t.Fatal(err)
	}
	opts.Admission = admission
	return New(opts)
}

// syncByComparison does for a fake prober what probe.Prober.SyncEvidence does.
func syncByComparison(copied, current map[probe.Key]probe.Evidence) map[probe.Key]bool {
	changed := make(map[probe.Key]bool)
	for key := range copied {
		if _, watched := current[key]; !watched {
			changed[key] = true
			delete(copied, key)
		}
	}
	for key, e := range current {
		if before, known := copied[key]; !known || before != e {
			changed[key] = true
		}
	}
	maps.Copy(copied, current)
	return changed
}
