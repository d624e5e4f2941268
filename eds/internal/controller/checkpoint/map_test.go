package checkpoint

import (
	"context"
	"log/slog"
	"maps"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rollcall-fleet/rollcall/internal/database/databasetest"
)

func TestNamesOutliveARestartAlsoAfterAFullDisk(t *testing.T) {
	db := &fullDisk{databasetest.New(t), 3}
	synctest.Test(t, func(t *testing.T) {
		for _, want := range []map[string]string{{"web": "web", "api": "Api"}, {"web": "Web"}} {
			n := NewNames(db, func(string) {}, slog.New(slog.DiscardHandler))
			if _, err := n.Load(); err != nil {
				t.Fatal(err)
			}
			ctx, cancel := context.WithCancel(t.Context())
			var running sync.WaitGroup
			running.Go(func() { n.Run(ctx) })
			n.Update(want)
			time.Sleep(10 * saveInterval)
			cancel()
			running.Wait()
			if got, err := NewNames(db, func(string) {}, slog.New(slog.DiscardHandler)).Load(); err != nil || !maps.Equal(got, want) {
				t.Errorf("%v, %v is on disk, want %v", err, got, want)
			}
		}
	})
}

func TestLastUpdateIsSavedAtShutdown(t *testing.T) {
	db := databasetest.New(t)
	stopped, cancel := context.WithCancel(t.Context())
	cancel()
	for _, name := range []string{"a", "b", "c", "d", "e", "f", "g", "h"} { // A select picks a ready case at random.
		n := NewNames(db, func(string) {}, slog.New(slog.DiscardHandler))
		n.Update(map[string]string{"web": name})
		n.Run(stopped)
		if got, err := n.Load(); err != nil || got["web"] != name {
			t.Fatalf("%v, %v is on disk, want %q", err, got, name)
		}
	}
}
