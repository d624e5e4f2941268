//go:build !race || long

package eds

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/rollcall-fleet/rollcall/gossip"
	"github.com/rollcall-fleet/rollcall/internal/testutil/prereq"
)

func TestFiftyUpstreamsJoinAndLeave(t *testing.T) {
	prereq.LongSimulation(t)
	db := openTestDB(t)
	play(t, func(t *testing.T, w *world) {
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
		w.within(5*time.Second, "34 are served after 5 came", func() bool { return served(s.Snapshot()) == 34 })
	})
}

func TestSilentEndpointIsRemovedAndReturns(t *testing.T) {
	prereq.LongSimulation(t)
	db := openTestDB(t)
	play(t, func(t *testing.T, w *world) {
		s := w.eds(gossip.Options{}, db)
		var silent *gossip.Pool
		for range 10 {
			silent = w.upstream(s.pool)
		}
		w.within(10*time.Second, "all 10 are served", func() bool { return served(s.Snapshot()) == 10 })
		at := silent.Self().Gossip
		w.net.Cut(at)
		w.endpoints.set(func() { w.endpoints.silent[at.Addr()] = true })
		w.within(4*time.Second, "9 are served", func() bool { return served(s.Snapshot()) == 9 })
		time.Sleep(5 * time.Minute) // gossip has declared it dead long before
		w.net.Heal(at)
		w.endpoints.set(func() { delete(w.endpoints.silent, at.Addr()) })
		w.within(2*time.Second, "all 10 are served again", func() bool { return served(s.Snapshot()) == 10 })
	})
}

func TestMajorityThatFallsSilentIsHeld(t *testing.T) {
	prereq.LongSimulation(t)
	db := openTestDB(t)
	play(t, func(t *testing.T, w *world) {
		s := w.eds(gossip.Options{}, db)
		var fleet []*gossip.Pool
		for range 10 {
			fleet = append(fleet, w.upstream(s.pool))
		}
		w.within(10*time.Second, "all 10 are served", func() bool { return served(s.Snapshot()) == 10 })
		s.forget()
		quiet := func(silent bool) {
			for _, p := range fleet[:6] {
				at := p.Self().Gossip
				if silent {
					w.net.Cut(at)
				} else {
					w.net.Heal(at)
				}
				w.endpoints.set(func() { w.endpoints.silent[at.Addr()] = silent })
			}
		}
		quiet(true)
		time.Sleep(time.Minute)
		if svc, _ := s.Snapshot().Find(service); svc.Guard == nil || svc.Guard.Held != 6 {
			t.Errorf("the guard holds %+v, want 6 hosts", svc.Guard)
		}
		quiet(false)
		w.within(3*time.Second, "the guard lets go", func() bool { svc, _ := s.Snapshot().Find(service); return svc.Guard == nil })
		if least := s.least(); least < 10 {
			t.Errorf("only %d of 10 were served at some time", least)
		}
	})
}
