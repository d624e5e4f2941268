package eds

import (
	"context"
	"log/slog"
	"net/netip"
	"testing"
	"time"

	"github.com/google/uuid"

	"github.com/rollcall-fleet/rollcall/eds/internal/peers"
	"github.com/rollcall-fleet/rollcall/eds/internal/probe"
	"github.com/rollcall-fleet/rollcall/eds/internal/registration/regstore"
	"github.com/rollcall-fleet/rollcall/eds/internal/roster"
	"github.com/rollcall-fleet/rollcall/fleet"
	"github.com/rollcall-fleet/rollcall/gossip"
)

// program opens a port that knows nothing of rollcall.
func (w *world) program() netip.AddrPort {
	at := netip.AddrPortFrom(w.addr().Addr(), 9000)
	w.endpoints.set(func() { w.endpoints.ids[at.Addr()] = "a program" })
	return at
}

// heartbeat registers a program, or renews its registration.
func (s *node) heartbeat(t *testing.T, at netip.AddrPort) probe.Key {
	t.Helper()
	return s.heartbeatOf(t, at, fleet.ProbeTCP)
}

func (s *node) heartbeatOf(t *testing.T, at netip.AddrPort, health fleet.ProbeKind) probe.Key {
	t.Helper()
	id, _, err := s.programs.Put(regstore.Request{
		Member: fleet.Member{Service: service, Endpoint: fleet.Endpoint{Addr: at, Weight: 1}, Probe: fleet.Probe{Kind: health}},
		By:     fleet.Registered{By: at.Addr().String()},
	})
	if err != nil {
		t.Fatal(err)
	}
	return probe.Key{ID: id, Addr: at}
}

func TestProgramThatAnswersIsServedHoweverLateItsHeartbeatIs(t *testing.T) {
	db := openTestDB(t)
	play(t, func(t *testing.T, w *world) {
		const n = 4
		first := w.eds(gossip.Options{}, db)
		var programs []netip.AddrPort
		for range n {
			programs = append(programs, w.program())
			first.heartbeat(t, programs[len(programs)-1])
		}
		all := func(s *node) func() bool {
			return func() bool { return s.Snapshot().Knowledge.HasSettled() && served(s.Snapshot()) == n }
		}
		w.within(5*time.Second, "they are served", all(first))
		first.forget()
		time.Sleep(10 * time.Minute)
		if least := first.least(); least != n {
			t.Errorf("after 10 minutes without a heartbeat %d of %d have been served all the time", least, n)
		}

		w.endpoints.set(func() { w.endpoints.silent[programs[0].Addr()] = true })
		w.within(time.Minute, "a silent one is out", func() bool { return served(first.Snapshot()) == n-1 })
		w.endpoints.set(func() { delete(w.endpoints.silent, programs[0].Addr()) })
		w.within(time.Minute, "it is heard and served again", all(first))

		bind := first.pool.Self().Gossip
		first.stop()
		second := w.eds(gossip.Options{Bind: bind}, db)
		w.within(15*time.Second, "they are served after a restart", all(second))
		second.forget()
		time.Sleep(10 * time.Minute)
		if least := second.least(); least != n {
			t.Errorf("after a restart %d of %d have been served all the time", least, n)
		}

		w.endpoints.set(func() { delete(w.endpoints.ids, programs[0].Addr()) })
		w.within(5*time.Second, "one whose port refuses is out", func() bool { return served(second.Snapshot()) == n-1 })
		w.endpoints.set(func() { w.endpoints.ids[programs[0].Addr()] = "another program" })
		time.Sleep(10 * time.Minute)
		if served(second.Snapshot()) != n-1 {
			t.Error("another program at its port is served")
		}
		second.heartbeat(t, programs[0])
		w.within(5*time.Second, "it is served once it is registered", all(second))
	})
}

func TestProgramThatNothingChecksIsOutOnceItsHeartbeatIsLate(t *testing.T) {
	db := openTestDB(t)
	play(t, func(t *testing.T, w *world) {
		const n = 10
		eds := w.eds(gossip.Options{}, db)
		var programs []netip.AddrPort
		for range n {
			programs = append(programs, netip.AddrPortFrom(w.addr().Addr(), 9000)) // where nothing answers
		}
		beat := func(of []netip.AddrPort, times int) {
			for range times {
				for _, at := range of {
					eds.heartbeatOf(t, at, fleet.ProbeNone)
				}
				time.Sleep(10 * time.Second)
			}
		}
		beat(programs, 6)
		if got := served(eds.Snapshot()); got != n {
			t.Fatalf("%d of %d are served", got, n)
		}
		beat(programs[1:], 2)
		if got := served(eds.Snapshot()); got != n {
			t.Errorf("%d are served before the time of one is over", got)
		}
		beat(programs[1:], 3)
		if got := served(eds.Snapshot()); got != n-1 {
			t.Errorf("one is late, and %d are served", got)
		}
		time.Sleep(time.Minute)
		if got := served(eds.Snapshot()); got != n-1 {
			t.Errorf("all are late at once, and %d are served: the guard keeps the others", got)
		}
	})
}

// A firewall that rejects connections looks like a closed port.
func TestRegisteredProgramWhosePortRefusesHasASecondWitness(t *testing.T) {
	store, err := regstore.New(regstore.Options{Self: uuid.UUID{1}, DB: openTestDB(t), Logger: slog.New(slog.DiscardHandler)})
	if err != nil {
		t.Fatal(err)
	}
	endpoint := (&node{programs: store}).heartbeat(t, netip.MustParseAddrPort("192.0.2.1:9000")) // of a network for documentation
	for _, tt := range []struct {
		other string // what another EDS server says; "": there is none
		held  bool
		lives bool
	}{{"true", false, true}, {"false", true, false}, {"", true, true}, {"", false, false}} {
		var members []*fleet.Member
		if tt.other != "" {
			members = append(members, &fleet.Member{ID: uuid.UUID{2}, Role: fleet.RoleEDS, Liveness: fleet.Alive})
		}
		others := peers.New(peers.Options{
			Roster: func() roster.List { return roster.Of(uuid.UUID{1}, members) },
			Ask:    func(context.Context, *fleet.Member, []byte) ([]byte, error) { return []byte(tt.other), nil },
		})
		release := func() {}
		if tt.held {
			release = store.Hold(endpoint)
		}
		if lives := others.IsRegisteredAlive(t.Context(), endpoint, store); lives != tt.lives {
			t.Errorf("%+v: it lives: %t", tt, lives)
		}
		release()
	}
}
