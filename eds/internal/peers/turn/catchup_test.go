package turn

import (
	"context"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rollcall-fleet/rollcall/eds/internal/override"
	"github.com/rollcall-fleet/rollcall/fleet"
	"github.com/rollcall-fleet/rollcall/internal/database/databasetest"
)

func TestResumedServerFetchesWhatItMissedBeforeItWrites(t *testing.T) {
	for name, isPeerReachable := range map[string]bool{"the peer answers": true, "the peer is silent": false} {
		t.Run(name, func(t *testing.T) {
			var stores []*override.Store
			for range 2 {
				s, err := override.NewStore(databasetest.New(t), override.Options{Now: func() time.Time { return time.Unix(1e9, 0) }})
				if err != nil {
					t.Fatal(err)
				}
				stores = append(stores, s)
			}
			missed := override.Key{Service: "shop", Endpoint: "10.0.0.1:80"}
			drain := func(override.Override, bool) (override.Override, error) {
				return override.Override{State: override.Drain}, nil
			}
			if _, _, err := stores[1].Edit(override.Edit{Key: missed, Change: drain}); err != nil {
				t.Fatal(err)
			}
			synctest.Test(t, func(t *testing.T) {
				resumedAt := time.Now()
				time.Sleep(time.Millisecond)
				var awaited int
				queues := startServers(t, 2, func(o *Options) {
					o.Store = stores[o.Self[0]]
					o.PausedSince = func(t time.Time) bool { return !t.After(resumedAt) }
					o.AwaitWrites = func(_ context.Context, writes Stamps) bool {
						awaited += len(writes)
						return true
					}
					if !isPeerReachable {
						o.Ask = func(ctx context.Context, _ *fleet.Member, _ []byte) ([]byte, error) {
							never(ctx)
							return nil, ctx.Err()
						}
					}
				})
				began := time.Now()
				err := take(t, queues[0])(nil)
				if !isPeerReachable {
					if took := time.Since(began); err == nil || !strings.Contains(err.Error(), "10.0.0.2") || took > maxStepWait {
						t.Errorf("after %s, the write got %v, want a warning that names the peer", took, err)
					}
					return
				}
				if _, hasDrain := stores[0].Get(missed.ID()); err != nil || !hasDrain || awaited != 1 {
					t.Errorf("the write got %v, the store has the drain: %t, and %d writes were awaited", err, hasDrain, awaited)
				}
				began = time.Now()
				if err := take(t, queues[0])(nil); err != nil || time.Since(began) > 0 {
					t.Errorf("the next write got %v after %s, want no second catch-up", err, time.Since(began))
				}
			})
		})
	}
}
