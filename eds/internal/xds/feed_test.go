package xds

import (
	"context"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rollcall-fleet/rollcall/eds/internal/override/route"
	"github.com/rollcall-fleet/rollcall/eds/internal/override/zoneaware"
	"github.com/rollcall-fleet/rollcall/eds/internal/registry"
	"github.com/rollcall-fleet/rollcall/eds/internal/xds/ledger"
	"github.com/rollcall-fleet/rollcall/eds/internal/xds/routing"
	"github.com/rollcall-fleet/rollcall/fleet"
)

// envoy follows clusters and routes without a network, and answers when it is told to.
type envoy struct {
	*configSubscriber
	got map[string]routing.Set // responses that it has not answered, by type
}

func follows(s *Server) *envoy {
	account, _ := s.ledger.Open(ledger.TransportADS, "10.0.0.1:1", time.Now())
	e := &envoy{&configSubscriber{feed: s.feed, client: account}, make(map[string]routing.Set)}
	s.feed.addSubscriber(e.configSubscriber)
	return e
}

// withFeed runs a test with a configFeed, in virtual time.
func withFeed(t *testing.T, test func(t *testing.T, s *Server, open func() *envoy)) {
	synctest.Test(t, func(t *testing.T) {
		s := New(Options{})
		defer s.publisher.Close()
		ctx, cancel := context.WithCancel(t.Context())
		defer synctest.Wait()
		defer cancel()
		go s.feed.run(ctx)
		test(t, s, func() *envoy {
			e := follows(s)
			e.watch(routing.ClusterURL)
			e.watch(routing.RoutesURL)
			return e
		})
	})
}

func (e *envoy) watch(typeURL string) {
	e.feed.watch(e.configSubscriber, typeURL, func(i *configSubscription) { i.setSelection(selection{typeURL: typeURL, all: true}) }, func(next routing.Set) {
		go func() { // as the stream's goroutine does
			e.buildResponse(typeURL, next)
			e.mu.Lock()
			defer e.mu.Unlock()
			e.got[typeURL] = next
		}()
	})
}

// answer accepts or rejects the response of a type that has come by now.
func (e *envoy) answer(t *testing.T, typeURL string, rejects bool) {
	t.Helper()
	synctest.Wait()
	if _, ok := e.got[typeURL]; !ok {
		t.Fatalf("no response of %s", typeURL)
	}
	delete(e.got, typeURL)
	e.recordVerdict(typeURL, rejects, "no")
	e.watch(typeURL)
}

// sent are the names of what the client would have of a type if it accepted what it was sent.
func (e *envoy) sent(typeURL string) (names []string) {
	synctest.Wait()
	e.mu.Lock()
	defer e.mu.Unlock()
	for _, r := range e.subscriptionFor(typeURL).sent.Resources {
		names = append(names, r.Name)
	}
	return names
}

func (e *envoy) routes(t *testing.T, want ...string) {
	t.Helper()
	if hosts := e.sent(routing.RoutesURL); !slices.Equal(hosts, want) {
		t.Errorf("sent routes of %q, want %q", hosts, want)
	}
}

func updates(s *Server, names ...string) {
	var list []registry.Service
	for _, name := range names {
		list = append(list, service(name, hostA))
	}
	s.Update(settled(list...))
}

func TestOnlyRoutesToNewClustersWait(t *testing.T) {
	withFeed(t, func(t *testing.T, s *Server, open func() *envoy) {
		updates(s, "a", "b")
		e := open()
		e.answer(t, routing.ClusterURL, false)
		e.answer(t, routing.RoutesURL, false)
		updates(s, "b", "c") // a leaves, c is new
		e.routes(t, "b")
		e.answer(t, routing.RoutesURL, false)
		e.routes(t, "b")
		e.answer(t, routing.ClusterURL, false)
		e.routes(t, "b", "c")
	})
}

func TestRoutesWaitForAClusterTwoSecondsAtMost(t *testing.T) {
	withFeed(t, func(t *testing.T, s *Server, open func() *envoy) {
		updates(s, "a")
		e := open()
		e.answer(t, routing.ClusterURL, false)
		e.answer(t, routing.RoutesURL, false)
		updates(s, "a", "b")
		for _, later := range []string{"c", "d", "e"} { // each change begins no wait of its own
			time.Sleep(600 * time.Millisecond)
			e.routes(t, "a")
			updates(s, "a", "b", later)
		}
		time.Sleep(200 * time.Millisecond)
		e.routes(t, "a", "b", "e")
	})
}

func TestClientThatNeverAnswersAResponseReceivesTheNextChangeAnyway(t *testing.T) {
	withFeed(t, func(t *testing.T, s *Server, open func() *envoy) {
		clusters := func(e *envoy, want ...string) {
			t.Helper()
			if got := e.sent(routing.ClusterURL); !slices.Equal(got, want) {
				t.Errorf("sent clusters are %q, want %q", got, want)
			}
		}
		updates(s, "a")
		e := open()
		e.answer(t, routing.ClusterURL, false)
		updates(s, "bad") // a leaves
		clusters(e, "bad")
		time.Sleep(ackTimeout / 2)
		updates(s, "bad", "c")
		clusters(e, "bad")
		time.Sleep(ackTimeout)
		clusters(e, "bad", "c")
		time.Sleep(time.Minute)
		updates(s, "bad", "c", "d")
		clusters(e, "bad", "c", "d")
		for synctest.Wait(); len(e.got) > 1; synctest.Wait() { // routes have no answer at all
			e.answer(t, routing.ClusterURL, slices.Contains(e.sent(routing.ClusterURL), "bad"))
		}
		clusters(e, "c", "d")
	})
}

// What such a client had from another server is unknown, and so which of its clusters it rejects.
func TestRoutesFollowClustersThatWereRejectedTogether(t *testing.T) {
	withFeed(t, func(t *testing.T, s *Server, open func() *envoy) {
		e := open()
		e.subscriptionFor(routing.ClusterURL).initialVersion = "1-1-another"
		for _, names := range [][]string{{"a", "bad"}, {"a", "b", "bad"}} {
			updates(s, names...)
			e.answer(t, routing.ClusterURL, true)
			e.routes(t, names...)
			e.answer(t, routing.RoutesURL, false)
			reaches(t, s, "a", true)
		}
	})
}

// reaches checks whether the only client counts as one that cannot reach a service yet. It has not
// asked for endpoints.
func reaches(t *testing.T, s *Server, name string, want bool) {
	t.Helper()
	synctest.Wait()
	if st := s.ServiceAcks(name).StatusAt(service(name, hostA).Endpoints[0].Addr); st.Acked() != want {
		t.Errorf("the client stands at %+v for %s, want %t", st, name, want)
	}
}

func TestRouteThatWaitsForOneServiceKeepsNoOtherBack(t *testing.T) {
	withFeed(t, func(t *testing.T, s *Server, open func() *envoy) {
		updates(s, "a")
		e := open()
		e.answer(t, routing.ClusterURL, false)
		e.answer(t, routing.RoutesURL, false)
		snap := settled(service("a", hostA), service("bad", hostA))
		both := route.Rule{Route: fleet.Route{Host: "both", Prefix: "/"}, To: []route.Target{{Service: "a", Weight: 1}, {Service: "bad", Weight: 1}}}
		snap.Routes = &route.Table{Rules: append(slices.Clone(snap.Routes.Rules), both)}
		s.Update(snap)
		e.answer(t, routing.ClusterURL, true)
		reaches(t, s, "a", true)
		reaches(t, s, "bad", false)
	})
}

func TestRejectedClusterKeepsItsOwnRoutesBack(t *testing.T) {
	withFeed(t, func(t *testing.T, s *Server, open func() *envoy) {
		updates(s, "a")
		e := open()
		e.answer(t, routing.ClusterURL, false)
		e.answer(t, routing.RoutesURL, false)
		updates(s, "a", "bad")
		e.answer(t, routing.ClusterURL, true)
		updates(s, "a", "bad", "c")
		e.answer(t, routing.ClusterURL, false)
		e.routes(t, "a", "c")
		e.answer(t, routing.RoutesURL, false)
		time.Sleep(time.Minute)
		e.routes(t, "a", "c")
	})
}

func TestHoldersOfARouteAreCounted(t *testing.T) {
	withFeed(t, func(t *testing.T, s *Server, open func() *envoy) {
		updates(s, "a")
		holders := func(host string, have, of int) {
			t.Helper()
			synctest.Wait()
			if st := s.RouteAckStatus(fleet.Route{Host: host, Prefix: "/"}); st.NumAcked != have || st.Total != of || len(st.Behind) != of-have {
				t.Errorf("%d of %d have the route to %s, %q are behind, want %d of %d", st.NumAcked, st.Total, host, st.Behind, have, of)
			}
		}
		first, second := open(), open()
		holders("a", 0, 2)
		for _, e := range []*envoy{first, second} {
			e.answer(t, routing.ClusterURL, false)
		}
		first.answer(t, routing.RoutesURL, false)
		holders("a", 1, 2)
		second.answer(t, routing.RoutesURL, false)
		holders("a", 2, 2)
		updates(s, "a", "b")
		holders("a", 2, 2)
		holders("b", 0, 2)
		s.feed.removeSubscriber(second.configSubscriber)
		holders("b", 0, 1)
		holders("none", 0, 0)
		updates(s, "b")
		holders("a", 0, 1) // it has yet to give it up
		first.answer(t, routing.RoutesURL, false)
		holders("a", 0, 0)
	})
}

func TestHoldersOfAClusterAreCounted(t *testing.T) {
	withFeed(t, func(t *testing.T, s *Server, open func() *envoy) {
		updates(s, "a")
		e := open()
		holders := func(have, of int) {
			t.Helper()
			synctest.Wait()
			if st := s.ClusterAckStatus("a"); st.NumAcked != have || st.Total != of {
				t.Errorf("%d of %d have the cluster, want %d of %d", st.NumAcked, st.Total, have, of)
			}
		}
		holders(0, 1)
		e.answer(t, routing.ClusterURL, false)
		holders(1, 1)
		another := service("a", hostA)
		for what, change := range map[string]func(){
			"protocol": func() { another.Protocol = fleet.ProtocolH2 },
			"near":     func() { another.Near = zoneaware.Zone },
		} {
			change()
			s.Update(settled(another))
			if st := s.ClusterAckStatus("a"); st.Acked() {
				t.Errorf("%s: all have the cluster at the moment in which it changes", what)
			}
			holders(0, 1)
			e.answer(t, routing.ClusterURL, false)
			holders(1, 1)
		}
		if st := s.ClusterAckStatus("none"); st.Total != 0 {
			t.Errorf("%d clients follow a cluster that does not exist", st.Total)
		}
	})
}

func TestChangedSettingIsAcknowledgedOnlyWithItsRoutes(t *testing.T) {
	withFeed(t, func(t *testing.T, s *Server, open func() *envoy) {
		updates(s, "a")
		e := open()
		e.answer(t, routing.ClusterURL, false)
		e.answer(t, routing.RoutesURL, false)
		snap := settled(service("a", hostA))
		snap.Routes = route.Resolve(route.Input{Services: []route.Service{
			{Name: "a", Alive: true, Settings: fleet.HTTPSettings{Sticky: "true"}},
		}})
		s.Update(snap)
		synctest.Wait()
		if s.ClusterAckStatus("a").Acked() {
			t.Error("the setting counts as acknowledged before the client has the new routes")
		}
		e.answer(t, routing.RoutesURL, false)
		synctest.Wait()
		if !s.ClusterAckStatus("a").Acked() {
			t.Error("the client is behind although it has the new routes")
		}
	})
}

func TestClientWithoutTheRouteIsBehind(t *testing.T) {
	withFeed(t, func(t *testing.T, s *Server, open func() *envoy) {
		updates(s, "a")
		e := open()
		standing := func(have, of int) {
			t.Helper()
			synctest.Wait()
			if st := s.ServiceAcks("a").StatusAt(service("a", hostA).Endpoints[0].Addr); st.NumAcked != have || st.Total != of {
				t.Errorf("%d of %d have the endpoint, want %d of %d", st.NumAcked, st.Total, have, of)
			}
		}
		standing(0, 1)
		e.answer(t, routing.ClusterURL, false)
		standing(0, 1)
		e.answer(t, routing.RoutesURL, false)
		standing(0, 0) // it has yet to ask for the endpoints
	})
}

func BenchmarkRouteStanding(b *testing.B) {
	s := New(Options{})
	defer s.publisher.Close()
	var list []registry.Service
	for i := range 1000 {
		list = append(list, service("s"+string(rune('a'+i%26))+time.Duration(i).String(), hostA))
	}
	s.feed.update(settled(list...))
	s.feed.applySnapshot(<-s.feed.pendingSnapshot)
	for range 1000 {
		e := follows(s)
		s.feed.watch(e.configSubscriber, routing.RoutesURL, func(i *configSubscription) { i.setSelection(selection{typeURL: routing.RoutesURL, all: true}) }, func(next routing.Set) {})
		e.buildResponse(routing.RoutesURL, s.feed.currentTable().Hosts)
		e.recordVerdict(routing.RoutesURL, false, "")
	}
	b.Run("all routes", func(b *testing.B) {
		for b.Loop() {
			s.feed.groupsVersion.Add(1)
			for i := range list {
				if st := s.RouteAckStatus(fleet.Route{Host: list[i].Name, Prefix: "/"}); !st.Acked() {
					b.Fatal(st)
				}
			}
		}
	})
}
