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

// envoy subscribes to clusters and routes without a network. The test decides when it answers.
type envoy struct {
	*configSubscriber
	got map[string]routing.Set // Unanswered responses by type URL.
}

func newFakeEnvoy(s *Server) *envoy {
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
			e := newFakeEnvoy(s)
			e.watch(routing.ClusterURL)
			e.watch(routing.RoutesURL)
			return e
		})
	})
}

func (e *envoy) watch(typeURL string) {
	e.feed.watch(e.configSubscriber, typeURL, func(i *configSubscription) { i.setSelection(selection{typeURL: typeURL, all: true}) }, func(next routing.Set) {
		go func() { // This stands in for the stream's goroutine.
			e.buildResponse(typeURL, next)
			e.mu.Lock()
			defer e.mu.Unlock()
			e.got[typeURL] = next
		}()
	})
}

// answer accepts or rejects the pending response of a type.
func (e *envoy) answer(t *testing.T, typeURL string, rejects bool) {
	t.Helper()
	synctest.Wait()
	if _, ok := e.got[typeURL]; !ok {
		t.Fatalf("got no response of type %s, want one", typeURL)
	}
	delete(e.got, typeURL)
	e.recordVerdict(typeURL, rejects, "no")
	e.watch(typeURL)
}

// sent returns the names of the resources of a type that the client has if it accepts the last response.
func (e *envoy) sent(typeURL string) (names []string) {
	synctest.Wait()
	e.mu.Lock()
	defer e.mu.Unlock()
	for _, r := range e.subscriptionFor(typeURL).sent.Resources {
		names = append(names, r.Name)
	}
	return names
}

func (e *envoy) expectRoutes(t *testing.T, want ...string) {
	t.Helper()
	if hosts := e.sent(routing.RoutesURL); !slices.Equal(hosts, want) {
		t.Errorf("sent routes for %q, want %q", hosts, want)
	}
}

func publishServices(s *Server, names ...string) {
	var list []registry.Service
	for _, name := range names {
		list = append(list, service(name, hostA))
	}
	s.Update(settled(list...))
}

func TestOnlyRoutesToNewClustersWaitForAClusterACK(t *testing.T) {
	withFeed(t, func(t *testing.T, s *Server, open func() *envoy) {
		publishServices(s, "a", "b")
		e := open()
		e.answer(t, routing.ClusterURL, false)
		e.answer(t, routing.RoutesURL, false)
		publishServices(s, "b", "c") // This removes a and adds c.
		e.expectRoutes(t, "b")
		e.answer(t, routing.RoutesURL, false)
		e.expectRoutes(t, "b")
		e.answer(t, routing.ClusterURL, false)
		e.expectRoutes(t, "b", "c")
	})
}

func TestRoutesWaitAtMostTwoSecondsForAClusterACK(t *testing.T) {
	withFeed(t, func(t *testing.T, s *Server, open func() *envoy) {
		publishServices(s, "a")
		e := open()
		e.answer(t, routing.ClusterURL, false)
		e.answer(t, routing.RoutesURL, false)
		publishServices(s, "a", "b")
		for _, later := range []string{"c", "d", "e"} { // Later changes do not restart the wait.
			time.Sleep(600 * time.Millisecond)
			e.expectRoutes(t, "a")
			publishServices(s, "a", "b", later)
		}
		time.Sleep(200 * time.Millisecond)
		e.expectRoutes(t, "a", "b", "e")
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
		publishServices(s, "a")
		e := open()
		e.answer(t, routing.ClusterURL, false)
		publishServices(s, "bad") // This removes a.
		clusters(e, "bad")
		time.Sleep(ackTimeout / 2)
		publishServices(s, "bad", "c")
		clusters(e, "bad")
		time.Sleep(ackTimeout)
		clusters(e, "bad", "c")
		time.Sleep(time.Minute)
		publishServices(s, "bad", "c", "d")
		clusters(e, "bad", "c", "d")
		for synctest.Wait(); len(e.got) > 1; synctest.Wait() { // The routes response stays unanswered.
			e.answer(t, routing.ClusterURL, slices.Contains(e.sent(routing.ClusterURL), "bad"))
		}
		clusters(e, "c", "d")
	})
}

// The server does not know which clusters the client got from another server, so it cannot isolate the rejected
// cluster.
func TestRoutesAreStillSentWhenNACKCannotBeTracedToOneCluster(t *testing.T) {
	withFeed(t, func(t *testing.T, s *Server, open func() *envoy) {
		e := open()
		e.subscriptionFor(routing.ClusterURL).initialVersion = "1-1-another"
		for _, names := range [][]string{{"a", "bad"}, {"a", "b", "bad"}} {
			publishServices(s, names...)
			e.answer(t, routing.ClusterURL, true)
			e.expectRoutes(t, names...)
			e.answer(t, routing.RoutesURL, false)
			expectReachable(t, s, "a", true)
		}
	})
}

// expectReachable checks whether the only client is considered able to reach a service. The client has not subscribed
// to endpoints, so only its clusters and routes matter.
func expectReachable(t *testing.T, s *Server, name string, want bool) {
	t.Helper()
	synctest.Wait()
	if st := s.ServiceAcks(name).StatusAt(service(name, hostA).Endpoints[0].Addr); st.Acked() != want {
		t.Errorf("the ACK status is %+v for %s, want Acked() = %t", st, name, want)
	}
}

func TestRejectingOneClusterOfAWeightedRouteLeavesTheOtherClusterReachable(t *testing.T) {
	withFeed(t, func(t *testing.T, s *Server, open func() *envoy) {
		publishServices(s, "a")
		e := open()
		e.answer(t, routing.ClusterURL, false)
		e.answer(t, routing.RoutesURL, false)
		snap := settled(service("a", hostA), service("bad", hostA))
		both := route.Rule{Host: "both", Prefix: "/", To: []route.Target{{Service: "a", Weight: 1}, {Service: "bad", Weight: 1}}}
		snap.Routes = &route.Table{Rules: append(slices.Clone(snap.Routes.Rules), both)}
		s.Update(snap)
		e.answer(t, routing.ClusterURL, true)
		expectReachable(t, s, "a", true)
		expectReachable(t, s, "bad", false)
	})
}

func TestRejectedClusterBlocksOnlyItsOwnRoutes(t *testing.T) {
	withFeed(t, func(t *testing.T, s *Server, open func() *envoy) {
		publishServices(s, "a")
		e := open()
		e.answer(t, routing.ClusterURL, false)
		e.answer(t, routing.RoutesURL, false)
		publishServices(s, "a", "bad")
		e.answer(t, routing.ClusterURL, true)
		publishServices(s, "a", "bad", "c")
		e.answer(t, routing.ClusterURL, false)
		e.expectRoutes(t, "a", "c")
		e.answer(t, routing.RoutesURL, false)
		time.Sleep(time.Minute)
		e.expectRoutes(t, "a", "c")
	})
}

func TestRouteChangeIsPendingUntilEveryClientAcknowledgesIt(t *testing.T) {
	withFeed(t, func(t *testing.T, s *Server, open func() *envoy) {
		publishServices(s, "a")
		expectAcks := func(host string, have, of int) {
			t.Helper()
			synctest.Wait()
			if st := s.RouteAckStatus(fleet.Route{Host: host, Prefix: "/"}); st.NumAcked != have || st.Total != of || len(st.Behind) != of-have {
				t.Errorf("%d of %d have the route to %s, %q are behind, want %d of %d", st.NumAcked, st.Total, host, st.Behind, have, of)
			}
		}
		first, second := open(), open()
		expectAcks("a", 0, 2)
		for _, e := range []*envoy{first, second} {
			e.answer(t, routing.ClusterURL, false)
		}
		first.answer(t, routing.RoutesURL, false)
		expectAcks("a", 1, 2)
		second.answer(t, routing.RoutesURL, false)
		expectAcks("a", 2, 2)
		publishServices(s, "a", "b")
		expectAcks("a", 2, 2)
		expectAcks("b", 0, 2)
		s.feed.removeSubscriber(second.configSubscriber)
		expectAcks("b", 0, 1)
		expectAcks("none", 1, 1)
		publishServices(s, "b")
		expectAcks("a", 0, 1) // The client has not acknowledged the removal yet.
		first.answer(t, routing.RoutesURL, false)
		expectAcks("a", 1, 1)
	})
}

func TestClusterNeedsANewACKAfterItsSettingsChange(t *testing.T) {
	withFeed(t, func(t *testing.T, s *Server, open func() *envoy) {
		publishServices(s, "a")
		e := open()
		expectAcks := func(have, of int) {
			t.Helper()
			synctest.Wait()
			if st := s.ClusterAckStatus("a"); st.NumAcked != have || st.Total != of {
				t.Errorf("%d of %d have the cluster, want %d of %d", st.NumAcked, st.Total, have, of)
			}
		}
		expectAcks(0, 1)
		e.answer(t, routing.ClusterURL, false)
		expectAcks(1, 1)
		another := service("a", hostA)
		for what, change := range map[string]func(){
			"protocol": func() { another.Protocol = fleet.ProtocolH2 },
			"near":     func() { another.Near = zoneaware.Zone },
		} {
			change()
			s.Update(settled(another))
			if st := s.ClusterAckStatus("a"); st.Acked() {
				t.Errorf("%s: the cluster is acknowledged immediately after the change, want it pending", what)
			}
			expectAcks(0, 1)
			e.answer(t, routing.ClusterURL, false)
			expectAcks(1, 1)
		}
		if st := s.ClusterAckStatus("none"); st.Total != 0 {
			t.Errorf("%d clients subscribe to a cluster that does not exist, want 0", st.Total)
		}
	})
}

func TestHTTPSettingChangeIsPendingUntilTheRoutesAreAcknowledged(t *testing.T) {
	withFeed(t, func(t *testing.T, s *Server, open func() *envoy) {
		publishServices(s, "a")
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

func TestEndpointStaysUnacknowledgedWhileAClientLacksTheRouteToTheService(t *testing.T) {
	withFeed(t, func(t *testing.T, s *Server, open func() *envoy) {
		publishServices(s, "a")
		e := open()
		expectAcks := func(have, of int) {
			t.Helper()
			synctest.Wait()
			if st := s.ServiceAcks("a").StatusAt(service("a", hostA).Endpoints[0].Addr); st.NumAcked != have || st.Total != of {
				t.Errorf("%d of %d have the endpoint, want %d of %d", st.NumAcked, st.Total, have, of)
			}
		}
		expectAcks(0, 1)
		e.answer(t, routing.ClusterURL, false)
		expectAcks(0, 1)
		e.answer(t, routing.RoutesURL, false)
		expectAcks(0, 0) // The client has not subscribed to the endpoints yet.
	})
}

func BenchmarkRouteStanding(b *testing.B) {
	s := New(Options{})
	defer s.publisher.Close()
	var list []registry.Service
	for i := range 1000 {
		list = append(list, service("s"+string(rune('a'+i%26))+time.Duration(i).String(), hostA))
	}
	snap := settled(list...)
	s.feed.announce(snap)
	s.feed.update(snap)
	s.feed.applySnapshot(<-s.feed.pendingSnapshot)
	for range 1000 {
		e := newFakeEnvoy(s)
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
