package gossip

import (
	"context"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rollcall-fleet/rollcall/fleet"
)

// As when the containers of a machine are stopped together.
func TestMembersThatLeaveAtOnceDoNotWaitForEachOther(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newSimNetwork(t, 5)
		pools := w.fleet(2)
		w.within(30*time.Second, "they see each other", all(pools, fleet.Alive, 2))
		var leaving sync.WaitGroup
		for _, p := range pools {
			leaving.Go(func() {
				start := time.Now()
				if err := p.Leave(t.Context()); err != nil || time.Since(start) > 3*time.Second {
					t.Errorf("one left after %s with error %v", time.Since(start), err)
				}
			})
		}
		leaving.Wait()
		if said := w.book.grep("could not confirm"); len(said) > 0 {
			t.Error(said)
		}
	})
}

// The message of leaving reaches no member, which is no reason to report a failed stop.
func TestAMemberLeavesWithoutAnErrorWhenNoOtherHearsOfIt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newSimNetwork(t, 6)
		pools := w.fleet(3)
		w.within(30*time.Second, "all see each other", all(pools, fleet.Alive, 3))
		ctx, cancel := context.WithCancel(t.Context())
		cancel()
		if err := pools[2].Leave(ctx); err != nil {
			t.Error(err)
		}
		if len(w.book.grep("level=WARN", "could not confirm")) == 0 {
			t.Error("it is not logged")
		}
	})
}

func TestLeaveHurriesOnceItsContextIsDone(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newSimNetwork(t, 3)
		pools := w.fleet(3)
		w.within(30*time.Second, "all see each other", all(pools, fleet.Alive, 3))
		ctx, cancel := context.WithCancel(t.Context())
		cancel()
		start := time.Now()
		_ = pools[2].Leave(ctx)
		if took := time.Since(start); took > 100*time.Millisecond {
			t.Errorf("it took %s", took)
		}
	})
}
