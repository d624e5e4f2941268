package decide

import (
	"context"
	"log/slog"
	"testing"

	"go.etcd.io/bbolt"

	"github.com/rollcall-fleet/rollcall/eds/internal/decide/admit"
	"github.com/rollcall-fleet/rollcall/eds/internal/override"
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

// newLoop returns a Loop that admits every member of the pool. known are those that are proven from the start.
func newLoop(t testing.TB, opts Options, known []*fleet.Member) *Loop {
	t.Helper()
	opts.Logger, opts.Outliers, opts.OverridesBehind = slog.New(slog.DiscardHandler), noOutliers{}, func() bool { return false }
	opts.SyncOverrides = func() {}
	admission, err := admit.NewAdmission(admit.AdmissionOptions{
		Options: admit.Options{OnLoopback: true}, Challenge: func(context.Context, *fleet.Member) bool { return true }, Known: known, Logger: opts.Logger,
	})
	if err != nil {
		t.Fatal(err)
	}
	opts.Admission = admission
	return New(opts)
}
