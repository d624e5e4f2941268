package gossip

import (
	"context"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rollcall-fleet/rollcall/fleet"
)

// This happens when all containers of a machine are stopped together.
func TestMembersThatLeaveTogetherDoNotWaitForEachOther(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newSimNetwork(t, 5)
		pools := w.fleet(2)
		w.within(30*time.Second, "they see each other", all(pools, fleet.Alive, 2))
		var leaving sync.WaitGroup
		for _, p := range pools {
			leaving.Go(func() {
				start := time.Now()
				if err := p.Leave(t.Context()); err != nil || time.Since(start) > 3*time.Second {
					t.Errorf("Leave took %s and returned %v, want nil within 3s", time.Since(start), err)
				}
			})
		}
		leaving.Wait()
		if said := w.logs.grep("could not confirm"); len(said) > 0 {
			t.Error(said)
		}
	})
}

// A leave message that reaches no member must not make the shutdown fail.
func TestUnconfirmedLeaveIsAWarningAndNotAnError(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newSimNetwork(t, 6)
		pools := w.fleet(3)
		w.within(30*time.Second, "all see each other", all(pools, fleet.Alive, 3))
		ctx, cancel := context.WithCancel(t.Context())
		cancel()
		if err := pools[2].Leave(ctx); err != nil {
			t.Error(err)
		}
		if len(w.logs.grep("level=WARN", "could not confirm")) == 0 {
			t.Error("no warning about the unconfirmed leave was logged")
		}
	})
}

func TestLeaveReturnsPromptlyWhenItsContextIsDone(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newSimNetwork(t, 3)
		pools := w.fleet(3)
		w.within(30*time.Second, "all see each other", all(pools, fleet.Alive, 3))
		ctx, cancel := context.WithCancel(t.Context())
		cancel()
		start := time.Now()
		_ = pools[2].Leave(ctx)
		if took := time.Since(start); took > 100*time.Millisecond {
			t.Errorf("Leave took %s, want at most 100ms", took)
		}
	})
}
