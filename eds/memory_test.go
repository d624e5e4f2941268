package eds

import (
	"log/slog"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/uuid"

	"github.com/rollcall-fleet/rollcall/eds/internal/controller/checkpoint"
	"github.com/rollcall-fleet/rollcall/eds/internal/registry"
	"github.com/rollcall-fleet/rollcall/gossip"
)

func TestMemberIsSavedToDiskBeforeItsEndpointIsPublished(t *testing.T) {
	db := openTestDB(t)
	simulate(t, func(t *testing.T, w *world) {
		at := make(chan int, 100) // The number of members on disk at each published Snapshot.
		w.published = func(snap *registry.Snapshot) {
			if served(snap) == 1 {
				members, err := checkpoint.NewMembers(db, uuid.Nil, func(string) {}, slog.New(slog.DiscardHandler)).Load()
				if err != nil {
					t.Error(err)
				}
				at <- len(members)
			}
		}
		s := w.eds(gossip.Options{}, db)
		w.upstream(s.pool)
		w.within(10*time.Second, "the endpoint is served", func() bool { return served(s.Snapshot()) == 1 })
		synctest.Wait()
		if n := <-at; n != 1 {
			t.Errorf("%d members are on disk when the first endpoint is published, want 1", n)
		}
	})
}
