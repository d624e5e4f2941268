package gossip

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/uuid"

	"github.com/rollcall-fleet/rollcall/fleet"
)

func TestRefreshFetchesMissedChanges(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newSimNetwork(t, 6)
		server := fleet.Member{ID: uuid.New(), Role: fleet.RoleEDS, Version: fleet.FormatVersion, Started: time.Now()}
		paused := w.open(Options{Member: server})
		asked := time.Now()
		paused.Refresh()
		synctest.Wait()
		if paused.Refreshed().Before(asked) {
			t.Error("Refresh did not complete at once in a pool with one member")
		}
		others := []*Pool{w.open(Options{Seeds: seedOf(paused)}), w.open(Options{Seeds: seedOf(paused)})}
		pools := append(others, paused)
		w.within(time.Minute, "all see each other", all(pools, fleet.Alive, 3))
		w.net.Cut(addrs(pools[2:])...)
		late := w.open(Options{Seeds: seedOf(others[0])})
		time.Sleep(2 * time.Second)
		w.net.Heal(addrs(pools[2:])...)
		asked = time.Now()
		paused.Refresh()
		w.within(50*time.Millisecond, "the paused server knows the new member", func() bool { m, ok := find(paused, late.id); return ok && m.Liveness == fleet.Alive })
		if paused.Refreshed().Before(asked) {
			t.Errorf("refreshed at %v, want after %v", paused.Refreshed(), asked)
		}
	})
}
