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

// opened is a stream of a node that asked for "web" and acknowledged it as of seq.
func opened(t *testing.T, s *Server, node string, seq uint64) *ledger.Account {
	t.Helper()
	c, ok := s.ledger.Open(ledger.TransportADS, "127.0.0.1:1", time.Now())
	if !ok {
		t.Fatal("no room")
	}
	s.ledger.RecordRequest(c, node, false, time.Now())
	c.Acks.Subscribe([]string{"web"})
	if seq > 0 {
		c.Acks.MarkCurrent(seq, []ledger.Item{{Name: "web", Version: "v"}})
	}
	return c
}

// goneFrom returns what clients have acknowledged of hostA having left, as receipts see it.
func goneFrom(s *Server) string {
	return describe(s.ledger.ServiceAcks("web").StatusAt(netip.MustParseAddrPort(hostA)))
}

// left is a server whose one client, of the node "a", has hostA and hostB, or only
// hostB, when hostA has left.
func left(t *testing.T, knows bool) (*Server, *ledger.Account) {
	t.Helper()
	s := newWithoutDepartures(Options{})
	s.Update(settled(service("web", hostA, hostB)))
	c := opened(t, s, "a", s.cache.Seq())
	s.Update(settled(service("web", hostB)))
	if knows {
		c.Acks.MarkCurrent(s.cache.Seq(), []ledger.Item{{Name: "web", Version: "v"}})
	}
	return s, c
}

func TestStreamThatBreaksDuringADepartureIsWaitedFor(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		is := func(s *Server, what, want string) {
			t.Helper()
			if got := goneFrom(s); got != want {
				t.Errorf("%s: %q, want %q", what, got, want)
			}
		}
		s, c := left(t, false)
		is(s, "it was sent the departure", "out 0/1")
		s.ledger.Close(c, true, time.Now())
		is(s, "it broke", "out 0/1")
		time.Sleep(comeBack / 2)
		again := opened(t, s, "a", 0)
		is(s, "it is back", "out 0/1")
		again.Acks.MarkCurrent(s.cache.Seq(), []ledger.Item{{Name: "web", Version: "v"}})
		is(s, "it has acknowledged on its new stream", "out 1/1")

		s, c = left(t, false)
		s.ledger.Close(c, true, time.Now())
		time.Sleep(comeBack - 1)
		is(s, "it may still come back", "out 0/1")
		time.Sleep(time.Nanosecond)
		is(s, "it never came back", "out 0/0")

		s, c = left(t, true)
		s.ledger.Close(c, true, time.Now())
		is(s, "it had acknowledged, it is not waited for", "out 1/1")
		s.Update(settled(service("web", hostC)))
		if st := s.ledger.ServiceAcks("web").StatusAt(netip.MustParseAddrPort(hostB)); st.Acked() {
			t.Error("what left after it broke is not known to it")
		}
	})
}

func TestRoutesAndClustersWaitForAnEnvoyWhoseStreamHasBroken(t *testing.T) {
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
			updates(s, "a")
			e := connect()
			time.Sleep(time.Second)
			s.ledger.Close(e.client, true, time.Now())
			s.feed.removeSubscriber(e.configSubscriber)
			expect("nothing has changed", "a", 1, 1)
			updates(s, "a", "b")
			expect("it has missed a change", "b", 0, 1)
			if returns {
				connect()
				expect("it has reconnected", "b", 1, 1)
				return
			}
			<-s.ledger.Progressed()
			time.Sleep(comeBack)
			expect("it has not returned", "b", 0, 0)
			if len(s.ledger.Progressed()) == 0 {
				t.Error("nothing wakes a wait when the Envoy no longer counts")
			}
		})
	}
}

// A server that has just started closes streams without a response, to redirect their Envoys.
func TestRoutesAndClustersWaitForAnEnvoyWhoseStreamClosedBeforeAnyResponse(t *testing.T) {
	withFeed(t, func(t *testing.T, s *Server, open func() *envoy) {
		e := open()
		s.ledger.Close(e.client, true, time.Now())
		s.feed.removeSubscriber(e.configSubscriber)
		updates(s, "a")
		synctest.Wait()
		route := s.RouteAckStatus(fleet.Route{Host: "a", Prefix: "/"})
		for _, st := range []ledger.AckStatus{route, s.ClusterAckStatus("a")} {
			if st.NumAcked != 0 || st.Total != 1 {
				t.Errorf("%d of %d have acknowledged, want 0 of 1", st.NumAcked, st.Total)
			}
		}
	})
}
