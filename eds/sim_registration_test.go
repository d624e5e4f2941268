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

// startApp opens the port of an application that is not a member of the gossip pool.
func (w *world) startApp() netip.AddrPort {
	at := netip.AddrPortFrom(w.addr().Addr(), 9000)
	w.endpoints.set(func() { w.endpoints.ids[at.Addr()] = "a program" })
	return at
}

// heartbeat registers an application, or renews its registration.
func (s *node) heartbeat(t *testing.T, at netip.AddrPort) probe.Key {
	t.Helper()
	return s.heartbeatWithProbe(t, at, fleet.ProbeTCP)
}

func (s *node) heartbeatWithProbe(t *testing.T, at netip.AddrPort, health fleet.ProbeKind) probe.Key {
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

func TestRegisteredEndpointIsServedWithoutHeartbeatsWhileItsHealthCheckPasses(t *testing.T) {
	db := openTestDB(t)
	simulate(t, func(t *testing.T, w *world) {
		const n = 4
		first := w.eds(gossip.Options{}, db)
		var programs []netip.AddrPort
		for range n {
			programs = append(programs, w.startApp())
			first.heartbeat(t, programs[len(programs)-1])
		}
		all := func(s *node) func() bool {
			return func() bool { return s.Snapshot().Knowledge.HasSettled() && served(s.Snapshot()) == n }
		}
		w.within(5*time.Second, "all endpoints are served", all(first))
		first.resetHistory()
		time.Sleep(10 * time.Minute)
		if least := first.minServed(); least != n {
			t.Errorf("the number of served endpoints fell to %d in 10 minutes without a heartbeat, want %d", least, n)
		}

		w.endpoints.set(func() { w.endpoints.unreachable[programs[0].Addr()] = true })
		w.within(time.Minute, "the unreachable endpoint is removed", func() bool { return served(first.Snapshot()) == n-1 })
		w.endpoints.set(func() { delete(w.endpoints.unreachable, programs[0].Addr()) })
		w.within(time.Minute, "the endpoint is served again", all(first))

		bind := first.pool.Self().Gossip
		first.stop()
		second := w.eds(gossip.Options{Bind: bind}, db)
		w.within(15*time.Second, "all endpoints are served after a restart", all(second))
		second.resetHistory()
		time.Sleep(10 * time.Minute)
		if least := second.minServed(); least != n {
			t.Errorf("the number of served endpoints fell to %d after a restart, want %d", least, n)
		}

		w.endpoints.set(func() { delete(w.endpoints.ids, programs[0].Addr()) })
		w.within(5*time.Second, "the endpoint with a closed port is removed", func() bool { return served(second.Snapshot()) == n-1 })
		w.endpoints.set(func() { w.endpoints.ids[programs[0].Addr()] = "another program" })
		time.Sleep(10 * time.Minute)
		if served(second.Snapshot()) != n-1 {
			t.Error("an application that reuses the port is served, want it ignored until it registers")
		}
		second.heartbeat(t, programs[0])
		w.within(5*time.Second, "the newly registered application is served", all(second))
	})
}

func TestEndpointWithoutAHealthCheckIsRemovedWhenItsHeartbeatIsOverdue(t *testing.T) {
	db := openTestDB(t)
	simulate(t, func(t *testing.T, w *world) {
		const n = 10
		eds := w.eds(gossip.Options{}, db)
		var programs []netip.AddrPort
		for range n {
			programs = append(programs, netip.AddrPortFrom(w.addr().Addr(), 9000)) // Nothing listens at this address.
		}
		beat := func(of []netip.AddrPort, times int) {
			for range times {
				for _, at := range of {
					eds.heartbeatWithProbe(t, at, fleet.ProbeNone)
				}
				time.Sleep(10 * time.Second)
			}
		}
		beat(programs, 6)
		if got := served(eds.Snapshot()); got != n {
			t.Fatalf("%d endpoints are served, want %d", got, n)
		}
		beat(programs[1:], 2)
		if got := served(eds.Snapshot()); got != n {
			t.Errorf("%d endpoints are served before any lease has expired, want all", got)
		}
		beat(programs[1:], 3)
		if got := served(eds.Snapshot()); got != n-1 {
			t.Errorf("%d endpoints are served with one heartbeat overdue, want all but one", got)
		}
		time.Sleep(time.Minute)
		if got := served(eds.Snapshot()); got != n-1 {
			t.Errorf("%d endpoints are served with all heartbeats overdue, want the guard to keep all but the first", got)
		}
	})
}

// A firewall that rejects connections looks like a closed port.
// If there is no other server, an open registration request shows that the endpoint is alive.
func TestEndpointThatRefusesConnectionsIsConsideredAliveIfAnotherServerReachesIt(t *testing.T) {
	store, err := regstore.New(regstore.Options{Self: uuid.UUID{1}, DB: openTestDB(t), Logger: slog.New(slog.DiscardHandler)})
	if err != nil {
		t.Fatal(err)
	}
	endpoint := (&node{programs: store}).heartbeat(t, netip.MustParseAddrPort("192.0.2.1:9000")) // A documentation address is never local.
	for _, tt := range []struct {
		other   string // Whether another EDS server reaches the endpoint. Empty if there is no other server.
		held    bool
		isAlive bool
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
		if isAlive := others.IsRegisteredAlive(t.Context(), endpoint, store); isAlive != tt.isAlive {
			t.Errorf("%+v: IsRegisteredAlive returned %t, want the opposite", tt, isAlive)
		}
		release()
	}
}
