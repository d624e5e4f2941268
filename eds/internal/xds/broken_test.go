package xds

import (
	"net/netip"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rollcall-fleet/rollcall/eds/internal/xds/ledger"
	"github.com/rollcall-fleet/rollcall/eds/internal/xds/routing"
	"github.com/rollcall-fleet/rollcall/fleet"
)

// openAccount records a stream that subscribes to web and has acknowledged push seq, or nothing if seq is 0.
func openAccount(t *testing.T, s *Server, node string, seq uint64) *ledger.Account {
	t.Helper()
	c, ok := s.ledger.Open(ledger.TransportADS, "127.0.0.1:1", time.Now())
	if !ok {
		t.Fatal("the ledger has no room for another client")
	}
	s.ledger.RecordRequest(c, node, false, time.Now())
	c.Acks.Subscribe([]string{"web"})
	if seq > 0 {
		c.Acks.MarkCurrent(seq, []ledger.Item{{Name: "web", Version: "v"}})
	}
	return c
}

// ackStatusOfHostA returns the ACK status of hostA in the service web.
func ackStatusOfHostA(s *Server) string {
	return formatAckStatus(s.ledger.ServiceAcks("web").StatusAt(netip.MustParseAddrPort(hostA)))
}

// serverAfterRemoval returns a server that has just removed hostA, and its only client, whose node ID is "a". If
// hasAcked is true, the client has acknowledged the removal.
func serverAfterRemoval(t *testing.T, hasAcked bool) (*Server, *ledger.Account) {
	t.Helper()
	s := newWithoutDepartures(Options{})
	s.Update(settled(service("web", hostA, hostB)))
	c := openAccount(t, s, "a", s.cache.Seq())
	s.Update(settled(service("web", hostB)))
	if hasAcked {
		c.Acks.MarkCurrent(s.cache.Seq(), []ledger.Item{{Name: "web", Version: "v"}})
	}
	return s, c
}

func TestEndpointRemovalWaitsALimitedTimeForADisconnectedClientToReconnect(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		expectStatus := func(s *Server, what, want string) {
			t.Helper()
			if got := ackStatusOfHostA(s); got != want {
				t.Errorf("%s: %q, want %q", what, got, want)
			}
		}
		s, c := serverAfterRemoval(t, false)
		expectStatus(s, "before the ACK of the removal", "out 0/1")
		s.ledger.Close(c, true, time.Now())
		expectStatus(s, "after the stream breaks", "out 0/1")
		time.Sleep(reconnectGrace / 2)
		again := openAccount(t, s, "a", 0)
		expectStatus(s, "after the client reconnects", "out 0/1")
		again.Acks.MarkCurrent(s.cache.Seq(), []ledger.Item{{Name: "web", Version: "v"}})
		expectStatus(s, "after an ACK on the new stream", "out 1/1")

		s, c = serverAfterRemoval(t, false)
		s.ledger.Close(c, true, time.Now())
		time.Sleep(reconnectGrace - 1)
		expectStatus(s, "just before the grace period expires", "out 0/1")
		time.Sleep(time.Nanosecond)
		expectStatus(s, "after the grace period expires", "out 0/0")

		s, c = serverAfterRemoval(t, true)
		s.ledger.Close(c, true, time.Now())
		expectStatus(s, "when the stream breaks after the ACK", "out 1/1")
		s.Update(settled(service("web", hostC)))
		if st := s.ledger.ServiceAcks("web").StatusAt(netip.MustParseAddrPort(hostB)); st.Acked() {
			t.Error("a removal after the stream broke is acknowledged, want it pending")
		}
	})
}

func TestConfigChangeStaysUnacknowledgedWhileADisconnectedEnvoyMayReconnect(t *testing.T) {
	for _, returns := range []bool{false, true} {
		withFeed(t, func(t *testing.T, s *Server, open func() *envoy) {
			expect := func(when, service string, acked, total int) {
				t.Helper()
				synctest.Wait()
				route := s.RouteAckStatus(fleet.Route{Host: service, Prefix: "/"})
				for _, st := range []ledger.AckStatus{route, s.ClusterAckStatus(service)} {
					if st.NumAcked != acked || st.Total != total {
						t.Errorf("%s: %d of %d have acknowledged, want %d of %d", when, st.NumAcked, st.Total, acked, total)
					}
				}
			}
			connect := func() *envoy {
				e := open()
				e.answer(t, routing.ClusterURL, false)
				e.answer(t, routing.RoutesURL, false)
				return e
			}
			publishServices(s, "a")
			e := connect()
			time.Sleep(time.Second)
			s.ledger.Close(e.client, true, time.Now())
			s.feed.removeSubscriber(e.configSubscriber)
			expect("nothing has changed", "a", 1, 1)
			publishServices(s, "a", "b")
			expect("the Envoy has missed a change", "b", 0, 1)
			if returns {
				connect()
				expect("the Envoy has reconnected", "b", 1, 1)
				return
			}
			<-s.ledger.Progressed()
			time.Sleep(reconnectGrace)
			expect("the Envoy has not reconnected in time", "b", 0, 0)
			if len(s.ledger.Progressed()) == 0 {
				t.Error("the ledger did not signal progress when the grace period expired")
			}
		})
	}
}

// A login changes only the routes, so the Envoy's clusters stay current.
func TestNewLoginStaysUnacknowledgedWhileADisconnectedEnvoyMayReconnect(t *testing.T) {
	withFeed(t, func(t *testing.T, s *Server, open func() *envoy) {
		s.Update(oneOpenCopy)
		e := open()
		e.answer(t, routing.ClusterURL, false)
		e.answer(t, routing.RoutesURL, false)
		time.Sleep(time.Second)
		s.ledger.Close(e.client, true, time.Now())
		s.feed.removeSubscriber(e.configSubscriber)
		s.Update(withAdminRoute(protectedAdmin(hostC)))
		synctest.Wait()
		route := s.RouteAckStatus(fleet.Route{Host: "admin.example.org", Prefix: "/"})
		for _, st := range []ledger.AckStatus{route, s.ClusterAckStatus("admin")} {
			if st.NumAcked != 0 || st.Total != 1 {
				t.Errorf("%d of %d have acknowledged, want 0 of 1", st.NumAcked, st.Total)
			}
		}
	})
}

// A server that has just started closes streams without a response, to redirect their Envoys.
func TestConfigStaysUnacknowledgedWhenEnvoyDisconnectsBeforeAnyResponse(t *testing.T) {
	withFeed(t, func(t *testing.T, s *Server, open func() *envoy) {
		e := open()
		s.ledger.Close(e.client, true, time.Now())
		s.feed.removeSubscriber(e.configSubscriber)
		publishServices(s, "a")
		synctest.Wait()
		route := s.RouteAckStatus(fleet.Route{Host: "a", Prefix: "/"})
		for _, st := range []ledger.AckStatus{route, s.ClusterAckStatus("a")} {
			if st.NumAcked != 0 || st.Total != 1 {
				t.Errorf("%d of %d have acknowledged, want 0 of 1", st.NumAcked, st.Total)
			}
		}
	})
}
