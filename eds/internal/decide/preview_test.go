package decide

import (
	"context"
	"errors"
	"reflect"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rollcall-fleet/rollcall/eds/internal/override"
	"github.com/rollcall-fleet/rollcall/eds/internal/registry"
	"github.com/rollcall-fleet/rollcall/fleet"
	"github.com/rollcall-fleet/rollcall/internal/database/databasetest"
)

func TestPreviewOfAnOverrideMatchesTheSnapshotAfterItIsApplied(t *testing.T) {
	db := databasetest.New(t)
	synctest.Test(t, func(t *testing.T) {
		store := newStore(t, db)
		p := &busyPool{largePool: *newLargePool(20)}
		p.members[7].Protocol = fleet.ProtocolH2
		published := 0
		l := newLoop(t, Options{Pool: p, Prober: p, Overrides: store,
			Feed: NewFeed(func(*registry.Snapshot) { published++ })}, p.members)
		ctx, stop := context.WithCancel(t.Context())
		var running sync.WaitGroup
		running.Go(func() { l.Run(ctx) })
		time.Sleep(time.Minute)
		synctest.Wait()
		was := published
		if s := l.Snapshot(); len(s.Services) != 1 || len(s.Services[0].Served()) != 19 {
			t.Fatalf("the services are %+v, want one with 19 served endpoints", s.Services)
		}

		edits := []override.Edit{{Key: override.Key{Service: "myservice", Endpoint: p.members[3].ID.String()}, Change: func(o override.Override, _ bool) (override.Override, error) {
			o.State = override.Drain
			return o, nil
		}}, {Key: override.Key{Service: "myservice", Endpoint: override.SettingsKey}, Change: func(o override.Override, _ bool) (override.Override, error) {
			o.Protocol = override.HTTP1 // Setting the protocol admits the HTTP/2 member too.
			return o, nil
		}}}
		var before, after *registry.Snapshot
		dry := errors.New("dry run")
		for _, result := range []error{dry, nil} {
			if _, _, err := store.EditAll(edits, func(active []override.Override) (err error) {
				if before, after, err = l.Preview(t.Context(), active); err != nil {
					return err
				}
				return result
			}); err != result {
				t.Fatal(err)
			}
			synctest.Wait()
			if result == dry && (published != was || before != l.Snapshot()) {
				t.Errorf("%d Snapshots were published after a preview", published-was)
			}
		}
		time.Sleep(time.Second)
		synctest.Wait()
		if s := l.Snapshot(); len(s.Services) != 1 || len(s.Services[0].Served()) != 19 || !reflect.DeepEqual(s.Services, after.Services) || reflect.DeepEqual(s.Services, before.Services) {
			t.Errorf("the preview was %+v, the registry decided %+v", after.Services, s.Services)
		}
		stop()
		running.Wait()
		if _, _, err := l.Preview(ctx, nil); !errors.Is(err, context.Canceled) {
			t.Errorf("after the loop has stopped, Preview returned %v, want context.Canceled", err)
		}
	})
}
