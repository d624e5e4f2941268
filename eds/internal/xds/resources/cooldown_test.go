package resources

import (
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

// A removal and the first endpoint of a service are urgent, so they are sent at once.
func TestNonUrgentEndpointChangesAreCoalescedDuringTheCooldownBetweenPushes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := start(DefaultDepartureTimeout)
		w, ask, _, _ := countingWatcher(false, "web")
		var n atomic.Int32
		notify := func() { n.Add(1) }
		acked := func(rest time.Duration) {
			s.cache.Collect(w, false)
			s.cache.Watch(w, WatchRequest{Cooldown: rest}, notify)
		}
		notified := func(when string, want int32) {
			t.Helper()
			synctest.Wait()
			if got := n.Load(); got != want {
				t.Errorf("%s, the watcher has been notified %d times, want %d", when, got, want)
			}
		}
		s.Update(settled(service("web")))
		s.cache.Watch(w, ask, notify)
		acked(time.Second)
		s.Update(settled(service("web", hostA)))
		notified("after the first endpoint joins", 2)

		acked(time.Second)
		s.Update(settled(service("web", hostA, hostB)))
		time.Sleep(time.Second / 2)
		s.Update(settled(service("web", hostA, hostB, hostC)))
		notified("after more endpoints join", 2)
		time.Sleep(time.Second / 2)
		notified("after a second", 3)
		if got := s.cache.Collect(w, false).Assignments[0].Endpoints; len(got) != 3 {
			t.Errorf("the client receives %d endpoints, want 3", len(got))
		}

		s.cache.Watch(w, WatchRequest{Cooldown: time.Second}, notify)
		heavier := service("web", hostA, hostB, hostC)
		heavier.Endpoints[0].Weight++
		s.Update(settled(heavier))
		notified("after a weight change", 3)
		s.Update(settled(service("web", hostB, hostC)))
		notified("after an endpoint leaves", 4)
		s.cache.RemoveWatcher(w)
	})
}
