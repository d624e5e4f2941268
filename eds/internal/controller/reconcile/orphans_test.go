package reconcile

import (
	"log/slog"
	"testing"
	"time"

	"github.com/google/uuid"

	"github.com/rollcall-fleet/rollcall/eds/internal/override"
	"github.com/rollcall-fleet/rollcall/eds/internal/registry"
	"github.com/rollcall-fleet/rollcall/fleet"
	"github.com/rollcall-fleet/rollcall/internal/database/databasetest"
)

// The pool forgets a dead process after an hour, too, and may be first.
func TestAnOverrideEndsAnHourAfterItsProcessDiedThoughThePoolForgotIt(t *testing.T) {
	store, err := override.NewStore(databasetest.New(t), override.Options{})
	if err != nil {
		t.Fatal(err)
	}
	id := uuid.New()
	_, _, err = store.Edit(override.Edit{Key: override.Key{Service: "web", Endpoint: id.String()}, Change: func(o override.Override, _ bool) (override.Override, error) {
		o.State = override.Exclude
		return o, nil
	}})
	if err != nil {
		t.Fatal(err)
	}
	e := NewOrphans(store, slog.New(slog.DiscardHandler))
	died := time.Now()
	dead := &registry.Snapshot{Members: []*fleet.Member{{ID: id, Liveness: fleet.Dead, Since: died}}}
	if over := e.findOrphans(dead, died.Add(orphanTimeout)); len(over) != 0 {
		t.Errorf("within the hour it ends: %v", over)
	}
	if over := e.findOrphans(&registry.Snapshot{}, died.Add(orphanTimeout+time.Second)); len(over) != 1 {
		t.Errorf("after the hour %d end, want 1", len(over))
	}
}
