//go:build !race || long

package eds

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/rollcall-fleet/rollcall/gossip"
	"github.com/rollcall-fleet/rollcall/internal/testutil/prereq"
)

func TestServedEndpointsTrackFiftyUpstreamsAsTheyJoinCrashAndLeave(t *testing.T) {
	prereq.LongSimulation(t)
	db := openTestDB(t)
	simulate(t, func(t *testing.T, w *world) {
		s := w.eds(gossip.Options{}, db)
		if !s.Snapshot().Knowledge.HasSettled() {
			synctest.Wait()
		}
		var fleet []*gossip.Pool
		for range 50 {
			fleet = append(fleet, w.upstream(s.pool))
		}
		w.within(10*time.Second, "all 50 are served", func() bool { return served(s.Snapshot()) == 50 })
		for _, p := range fleet[:20] {
			w.kill(p)
		}
		w.within(100*time.Millisecond, "30 are served after 20 were killed", func() bool { return served(s.Snapshot()) == 30 })
		if err := fleet[20].Leave(t.Context()); err != nil {
			t.Fatal(err)
		}
		w.within(time.Second, "29 are served after one left", func() bool { return served(s.Snapshot()) == 29 })
		for range 5 {
			w.upstream(fleet[30])
		}
		w.within(5*time.Second, "34 are served after 5 joined", func() bool { return served(s.Snapshot()) == 34 })
	})
}

func TestUnreachableEndpointIsRemovedUntilItRespondsAgain(t *testing.T) {
	prereq.LongSimulation(t)
	db := openTestDB(t)
	simulate(t, func(t *testing.T, w *world) {
		s := w.eds(gossip.Options{}, db)
		var unreachable *gossip.Pool
		for range 10 {
			unreachable = w.upstream(s.pool)
		}
		w.within(10*time.Second, "all 10 are served", func() bool { return served(s.Snapshot()) == 10 })
		at := unreachable.Self().Gossip
		w.net.Cut(at)
		w.endpoints.set(func() { w.endpoints.unreachable[at.Addr()] = true })
		w.within(4*time.Second, "9 are served", func() bool { return served(s.Snapshot()) == 9 })
		time.Sleep(5 * time.Minute) // Gossip declares the member dead early in this time.
		w.net.Heal(at)
		w.endpoints.set(func() { delete(w.endpoints.unreachable, at.Addr()) })
		w.within(2*time.Second, "all 10 are served again", func() bool { return served(s.Snapshot()) == 10 })
	})
}

func TestEndpointsStayInServiceWhenAMajorityTimesOutAtOnce(t *testing.T) {
	prereq.LongSimulation(t)
	db := openTestDB(t)
	simulate(t, func(t *testing.T, w *world) {
		s := w.eds(gossip.Options{}, db)
		var fleet []*gossip.Pool
		for range 10 {
			fleet = append(fleet, w.upstream(s.pool))
		}
		w.within(10*time.Second, "all 10 are served", func() bool { return served(s.Snapshot()) == 10 })
		s.resetHistory()
		setUnreachable := func(unreachable bool) {
			for _, p := range fleet[:6] {
				at := p.Self().Gossip
				if unreachable {
					w.net.Cut(at)
				} else {
					w.net.Heal(at)
				}
				w.endpoints.set(func() { w.endpoints.unreachable[at.Addr()] = unreachable })
			}
		}
		setUnreachable(true)
		time.Sleep(time.Minute)
		if svc, _ := s.Snapshot().Find(service); svc.Guard == nil || svc.Guard.Held != 6 {
			t.Errorf("the guard holds %+v, want 6 endpoints", svc.Guard)
		}
		setUnreachable(false)
		w.within(3*time.Second, "the guard is released", func() bool { svc, _ := s.Snapshot().Find(service); return svc.Guard == nil })
		if least := s.minServed(); least < 10 {
			t.Errorf("the number of served endpoints fell to %d, want 10 throughout", least)
		}
	})
}
