package eds

import (
	"log/slog"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/uuid"

	"github.com/rollcall-fleet/rollcall/eds/internal/controller/checkpoint"
	"github.com/rollcall-fleet/rollcall/eds/internal/registry"
	"github.com/rollcall-fleet/rollcall/fleet"
	"github.com/rollcall-fleet/rollcall/gossip"
)

// serviceAndEndpoint returns the service of the tests, and its first endpoint.
func (s *node) serviceAndEndpoint() (registry.Service, registry.Endpoint) {
	svc, _ := s.Snapshot().Find(service)
	if len(svc.Endpoints) == 0 {
		return svc, registry.Endpoint{}
	}
	return svc, *svc.Endpoints[0]
}

func TestEndpointTimestampsSurviveAServerRestart(t *testing.T) {
	db := openTestDB(t)
	simulate(t, func(t *testing.T, w *world) {
		first := w.eds(gossip.Options{}, db)
		w.upstream(first.pool)
		w.within(10*time.Second, "the endpoint is served", func() bool { return served(first.Snapshot()) == 1 })
		time.Sleep(10 * time.Minute)
		_, before := first.serviceAndEndpoint()
		bind := first.pool.Self().Gossip
		first.stop()
		second := w.eds(gossip.Options{Bind: bind}, db)
		w.within(11*time.Second, "the endpoint is served again", func() bool { return second.Snapshot().Knowledge.HasSettled() && served(second.Snapshot()) == 1 })
		if _, h := second.serviceAndEndpoint(); !h.Since.Equal(before.Since) || !h.Started.Equal(before.Started) {
			t.Errorf("the endpoint is %s since %v and started at %v, want %v and %v", h.State, h.Since, h.Started, before.Since, before.Started)
		}
	})
}

// The server forgets the service after an hour.
func TestServiceWithNoLiveEndpointStaysListedAfterAServerRestart(t *testing.T) {
	db := openTestDB(t)
	simulate(t, func(t *testing.T, w *world) {
		first := w.eds(gossip.Options{}, db)
		upstream := w.upstream(first.pool)
		w.within(10*time.Second, "the endpoint is served", func() bool { return served(first.Snapshot()) == 1 })
		w.kill(upstream)
		w.within(30*time.Second, "the endpoint is removed", func() bool { return served(first.Snapshot()) == 0 })
		time.Sleep(10 * time.Minute)
		before, _ := first.serviceAndEndpoint()
		if before.Last == nil || len(before.Endpoints) != 1 {
			t.Fatalf("after 10 minutes the service is %+v, want it to list its dead endpoint", before)
		}
		bind := first.pool.Self().Gossip
		first.stop()
		second := w.eds(gossip.Options{Bind: bind}, db)
		w.within(11*time.Second, "the server has settled", func() bool { return second.Snapshot().Knowledge.HasSettled() })
		now, _ := second.serviceAndEndpoint()
		if now.Last == nil || now.Last.Addr != before.Last.Addr || now.Last.State != before.Last.State || !now.OutSince.Equal(before.OutSince) {
			t.Errorf("after a restart the last endpoint is %+v since %v, want %+v since %v", now.Last, now.OutSince, before.Last, before.OutSince)
		}
		time.Sleep(time.Hour) // No other event wakes the decision loop in this time.
		if known := second.Snapshot().Services; len(known) != 0 {
			t.Errorf("after an hour %q is listed with %d endpoints, want it forgotten", known[0].Name, len(known[0].Endpoints))
		}
	})
}

func TestServiceThatDiedDuringAServerRestartIsForgottenAfterAnHour(t *testing.T) {
	db := openTestDB(t)
	simulate(t, func(t *testing.T, w *world) {
		first := w.eds(gossip.Options{}, db)
		upstream := w.upstream(first.pool)
		w.within(10*time.Second, "the endpoint is served", func() bool { return served(first.Snapshot()) == 1 })
		time.Sleep(2 * time.Second) // Let the server save its members to disk.
		bind := first.pool.Self().Gossip
		first.stop()
		w.kill(upstream)
		second := w.eds(gossip.Options{Bind: bind}, db)
		time.Sleep(59 * time.Minute)
		if svc, _ := second.serviceAndEndpoint(); len(svc.Endpoints) != 1 {
			t.Errorf("after 59 minutes the service is %+v, want it to list its dead endpoint", svc)
		}
		time.Sleep(90 * time.Second)
		if known := second.Snapshot().Services; len(known) != 0 {
			t.Errorf("after an hour %q is listed with %d endpoints, want it forgotten", known[0].Name, len(known[0].Endpoints))
		}
	})
}

func TestRestartedServerNeverServesAnIncompleteEndpointList(t *testing.T) {
	db := openTestDB(t)
	simulate(t, func(t *testing.T, w *world) {
		first := w.eds(gossip.Options{}, db)
		for range 10 {
			w.upstream(first.pool)
		}
		w.within(10*time.Second, "all 10 are served", func() bool { return served(first.Snapshot()) == 10 })
		time.Sleep(2 * time.Second) // Let the server save its members to disk.
		bind := first.pool.Self().Gossip
		first.stop()
		time.Sleep(time.Second)

		second := w.eds(gossip.Options{Bind: bind}, db)
		w.within(11*time.Second, "the server has settled", func() bool { return second.Snapshot().Knowledge.HasSettled() })
		second.mu.Lock()
		defer second.mu.Unlock()
		for _, snap := range second.snapshot {
			if snap.Knowledge.HasSettled() && served(snap) < 10 {
				t.Errorf("a settled Snapshot has %d endpoints, want 10", served(snap))
			}
		}
	})
}

// An upstream that is stopped waits until every EDS server has settled.
func TestRestartedServerIsReadyWithinThreeSecondsWhileUpstreamsStop(t *testing.T) {
	db := openTestDB(t)
	simulate(t, func(t *testing.T, w *world) {
		first := w.eds(gossip.Options{}, db)
		var fleet []*gossip.Pool
		for range 10 {
			fleet = append(fleet, w.upstream(first.pool))
		}
		w.within(10*time.Second, "all 10 are served", func() bool { return served(first.Snapshot()) == 10 })
		time.Sleep(2 * time.Second) // Let the server save its members to disk.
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

func TestMemberIsSavedToDiskBeforeItsEndpointIsPublished(t *testing.T) {
	db := openTestDB(t)
	simulate(t, func(t *testing.T, w *world) {
		at := make(chan int, 100) // The number of members on disk at each published Snapshot.
		w.published = func(snap *registry.Snapshot) {
			if served(snap) == 1 {
				members, err := checkpoint.NewMembers(db, uuid.Nil, func(string) {}, slog.New(slog.DiscardHandler)).Load()
				if err != nil {
					t.Error(err)
				}
				at <- len(members)
			}
		}
		s := w.eds(gossip.Options{}, db)
		w.upstream(s.pool)
		w.within(10*time.Second, "the endpoint is served", func() bool { return served(s.Snapshot()) == 1 })
		synctest.Wait()
		if n := <-at; n != 1 {
			t.Errorf("%d members are on disk when the first endpoint is published, want 1", n)
		}
	})
}

// upstreamWithProtocol starts an upstream of the service that declares the given protocol.
func (w *world) upstreamWithProtocol(seed *gossip.Pool, protocol string) *gossip.Pool {
	bind := w.addr()
	m := w.openEndpoint(bind)
	m.Protocol = protocol
	return w.join(m, gossip.Options{Bind: bind, Seeds: []string{seed.Self().Gossip.String()}})
}

// servesOnly reports whether p's endpoint is the only endpoint in service.
func (s *node) servesOnly(p *gossip.Pool) bool {
	ids := s.Snapshot().InService()
	return len(ids) == 1 && ids[p.Self().ID]
}

// The service keeps its protocol even though the members with another protocol are older and in the majority.
func TestServiceKeepsItsProtocolWhileTheServerRestarts(t *testing.T) {
	db := openTestDB(t)
	simulate(t, func(t *testing.T, w *world) {
		s := w.eds(gossip.Options{}, db)
		old := w.upstreamWithProtocol(s.pool, "")
		w.within(10*time.Second, "the first upstream is in service", func() bool { return s.servesOnly(old) })
		others := []*gossip.Pool{w.upstreamWithProtocol(s.pool, fleet.ProtocolH2), w.upstreamWithProtocol(s.pool, fleet.ProtocolH2)}
		next := w.upstreamWithProtocol(s.pool, "")
		w.within(10*time.Second, "all upstreams have joined", func() bool { return alive(s.Snapshot()) == 5 })
		if err := old.Leave(t.Context()); err != nil {
			t.Fatal(err)
		}
		w.within(10*time.Second, "the next upstream with the same protocol is in service", func() bool { return s.servesOnly(next) })
		time.Sleep(10 * time.Second)
		s.stop()
		s = w.eds(gossip.Options{Seeds: []string{next.Self().Gossip.String()}}, db)
		w.within(30*time.Second, "the server has settled", func() bool { return s.Snapshot().Knowledge.HasSettled() })
		if time.Sleep(10 * time.Second); !s.servesOnly(next) {
			t.Errorf("the members in service are %v, want %s", s.Snapshot().InService(), next.Self().ID)
		}
		if err := next.Leave(t.Context()); err != nil {
			t.Fatal(err)
		}
		w.within(time.Second, "the HTTP/2 upstreams take over", func() bool { return len(s.Snapshot().InService()) == len(others) })
	})
}
