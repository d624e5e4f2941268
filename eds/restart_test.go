package eds

import (
	"testing"
	"time"

	"github.com/rollcall-fleet/rollcall/eds/internal/registry"
	"github.com/rollcall-fleet/rollcall/gossip"
)

// only returns the service of the tests, and its first endpoint.
func (s *node) only() (registry.Service, registry.Endpoint) {
	svc, _ := s.Snapshot().Find(service)
	if len(svc.Endpoints) == 0 {
		return svc, registry.Endpoint{}
	}
	return svc, *svc.Endpoints[0]
}

func TestStateOfAnEndpointIsAsOldAsBeforeARestart(t *testing.T) {
	db := openTestDB(t)
	play(t, func(t *testing.T, w *world) {
		first := w.eds(gossip.Options{}, db)
		w.upstream(first.pool)
		w.within(10*time.Second, "it is served", func() bool { return served(first.Snapshot()) == 1 })
		time.Sleep(10 * time.Minute)
		_, before := first.only()
		bind := first.pool.Self().Gossip
		first.stop()
		second := w.eds(gossip.Options{Bind: bind}, db)
		w.within(11*time.Second, "it is served again", func() bool { return second.Snapshot().Knowledge.HasSettled() && served(second.Snapshot()) == 1 })
		if _, h := second.only(); !h.Since.Equal(before.Since) || !h.Started.Equal(before.Started) {
			t.Errorf("it is %s since %v, started %v; before the restart %v and %v", h.State, h.Since, h.Started, before.Since, before.Started)
		}
	})
}

func TestServiceWhoseOnlyEndpointDiedIsKnownForAnHourAndOverARestart(t *testing.T) {
	db := openTestDB(t)
	play(t, func(t *testing.T, w *world) {
		first := w.eds(gossip.Options{}, db)
		upstream := w.upstream(first.pool)
		w.within(10*time.Second, "it is served", func() bool { return served(first.Snapshot()) == 1 })
		w.kill(upstream)
		w.within(30*time.Second, "it is removed", func() bool { return served(first.Snapshot()) == 0 })
		time.Sleep(10 * time.Minute)
		before, _ := first.only()
		if before.Last == nil || len(before.Endpoints) != 1 {
			t.Fatalf("after 10 minutes it is known as %+v", before)
		}
		bind := first.pool.Self().Gossip
		first.stop()
		second := w.eds(gossip.Options{Bind: bind}, db)
		w.within(11*time.Second, "it settles", func() bool { return second.Snapshot().Knowledge.HasSettled() })
		now, _ := second.only()
		if now.Last == nil || now.Last.Addr != before.Last.Addr || now.Last.State != before.Last.State || !now.OutSince.Equal(before.OutSince) {
			t.Errorf("after a restart the last endpoint is %+v since %v, before it was %+v since %v", now.Last, now.OutSince, before.Last, before.OutSince)
		}
		time.Sleep(time.Hour) // nothing else happens
		if known := second.Snapshot().Services; len(known) != 0 {
			t.Errorf("after an hour %q is known, with %d endpoints", known[0].Name, len(known[0].Endpoints))
		}
	})
}

func TestServiceWhoseOnlyEndpointDiedDuringARestartIsForgottenAfterAnHour(t *testing.T) {
	db := openTestDB(t)
	play(t, func(t *testing.T, w *world) {
		first := w.eds(gossip.Options{}, db)
		upstream := w.upstream(first.pool)
		w.within(10*time.Second, "it is served", func() bool { return served(first.Snapshot()) == 1 })
		time.Sleep(2 * time.Second) // read from disk
		bind := first.pool.Self().Gossip
		first.stop()
		w.kill(upstream)
		second := w.eds(gossip.Options{Bind: bind}, db)
		time.Sleep(59 * time.Minute)
		if svc, _ := second.only(); len(svc.Endpoints) != 1 {
			t.Errorf("after 59 minutes it is known as %+v", svc)
		}
		time.Sleep(90 * time.Second)
		if known := second.Snapshot().Services; len(known) != 0 {
			t.Errorf("after an hour %q is known, with %d endpoints", known[0].Name, len(known[0].Endpoints))
		}
	})
}

func TestRestartedServerServesNothingShorterThanTheTruth(t *testing.T) {
	db := openTestDB(t)
	play(t, func(t *testing.T, w *world) {
		first := w.eds(gossip.Options{}, db)
		for range 10 {
			w.upstream(first.pool)
		}
		w.within(10*time.Second, "all 10 are served", func() bool { return served(first.Snapshot()) == 10 })
		time.Sleep(2 * time.Second) // read from disk
		bind := first.pool.Self().Gossip
		first.stop()
		time.Sleep(time.Second)

		second := w.eds(gossip.Options{Bind: bind}, db)
		w.within(11*time.Second, "it settles", func() bool { return second.Snapshot().Knowledge.HasSettled() })
		second.mu.Lock()
		defer second.mu.Unlock()
		for _, snap := range second.snapshot {
			if snap.Knowledge.HasSettled() && served(snap) < 10 {
				t.Errorf("a settled snapshot has %d of 10 endpoints", served(snap))
			}
		}
	})
}

// An upstream that is stopped waits until every EDS server has settled.
func TestRestartedServerSettlesSoonAlthoughUpstreamsStop(t *testing.T) {
	db := openTestDB(t)
	play(t, func(t *testing.T, w *world) {
		first := w.eds(gossip.Options{}, db)
		var fleet []*gossip.Pool
		for range 10 {
			fleet = append(fleet, w.upstream(first.pool))
		}
		w.within(10*time.Second, "all 10 are served", func() bool { return served(first.Snapshot()) == 10 })
		time.Sleep(2 * time.Second) // read from disk
		bind := first.pool.Self().Gossip
		first.stop()
		second := w.eds(gossip.Options{Bind: bind}, db)
		for _, p := range fleet[:6] {
			w.drain(p)
			time.Sleep(250 * time.Millisecond)
			w.kill(p)
			time.Sleep(250 * time.Millisecond)
		}
		if !second.Snapshot().Knowledge.HasSettled() {
			t.Error("3 s after its start the server has not settled")
		}
	})
}
