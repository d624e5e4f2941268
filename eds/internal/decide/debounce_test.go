package decide

import (
	"context"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rollcall-fleet/rollcall/eds/internal/registry"
	"github.com/rollcall-fleet/rollcall/internal/database/databasetest"
	"github.com/rollcall-fleet/rollcall/internal/limit/debounce"
)

// busyPool is a pool whose change notifications the test controls.
type busyPool struct {
	largePool
	changed chan struct{}
	urgent  chan struct{}
}

func (r *busyPool) Urgent() <-chan struct{} { return r.urgent }

func (r *busyPool) Changed() <-chan struct{} { return r.changed }

func (r *busyPool) change() {
	select {
	case r.changed <- struct{}{}:
	default:
	}
}

// The first change is published at once. Changes that follow it closely are coalesced, and their delay is limited
// however many there are.
func TestRapidMembershipChangesAreCoalescedIntoFewSnapshots(t *testing.T) {
	db := databasetest.New(t)
	synctest.Test(t, func(t *testing.T) {
		store := newStore(t, db)
		p := &busyPool{changed: make(chan struct{}, 1), urgent: make(chan struct{}, 1)}
		var at []time.Time
		l := newLoop(t, Options{Pool: p, Prober: p, Overrides: store,
			Feed: NewFeed(func(*registry.Snapshot) { at = append(at, time.Now()) })}, nil)
		ctx, stop := context.WithCancel(t.Context())
		var wg sync.WaitGroup
		wg.Go(func() { l.Run(ctx) })
		time.Sleep(time.Second)
		synctest.Wait()
		at = nil

		began := time.Now()
		for range 100 { // There is one change per millisecond.
			p.change()
			time.Sleep(time.Millisecond)
		}
		last := time.Now()
		time.Sleep(time.Second)
		synctest.Wait()
		slow := at
		for range debounce.FastChanges {
			p.change()
			time.Sleep(debounce.BusyDelay)
		}
		p.change()
		time.Sleep(time.Millisecond)
		p.change()
		p.urgent <- struct{}{}
		time.Sleep(time.Second)
		stop()
		wg.Wait()
		if n := len(at); n != len(slow)+debounce.FastChanges+2 || at[n-1].Sub(at[n-2]) != debounce.UrgentDelay {
			t.Errorf("Snapshots were published at %v, want the urgent change after UrgentDelay", at[len(slow):])
		}
		at = slow
		if len(at) == 0 || !at[0].Equal(began) {
			t.Fatalf("Snapshots were published at %v, want the first at %v", at, began)
		}
		for i := 1; i < len(at); i++ {
			least := debounce.NormalDelay
			if i < debounce.FastChanges {
				least = debounce.UrgentDelay
			}
			if d := at[i].Sub(at[i-1]); d < least {
				t.Errorf("Snapshot %d came only %s after the previous Snapshot", i, d)
			}
			if d := at[i].Sub(at[i-1]); d > 50*time.Millisecond && at[i].Before(last) {
				t.Errorf("a change waited %s, want at most 50ms", d)
			}
		}
		if d := at[len(at)-1].Sub(last); d < -time.Millisecond || d > 50*time.Millisecond {
			t.Errorf("the last change was published after %s, want at most 50ms", d)
		}
		if len(at) > 6+debounce.FastChanges-1 {
			t.Errorf("%d Snapshots for 100 ms of changes", len(at))
		}
	})
}
