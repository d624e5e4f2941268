package xds

import (
	"context"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rollcall-fleet/rollcall/eds/internal/xds/routing"
	"github.com/rollcall-fleet/rollcall/fleet"
)

// tableOf returns the clusters and routes that an earlier server would have sent for the services.
func tableOf(t *testing.T, names ...string) *routing.Table {
	t.Helper()
	s := New(Options{})
	defer s.publisher.Close()
	publishServices(s, names...)
	s.feed.applySnapshot(<-s.feed.pendingSnapshot)
	return s.feed.currentTable()
}

// reconnect subscribes to one resource type as a client that already has the given version.
func reconnect(s *Server, typeURL, version string) *envoy {
	e := newFakeEnvoy(s)
	sub := e.subscriptionFor(typeURL)
	sub.initialVersion, sub.priorServices = version, routing.ServiceCount(version)
	e.watch(typeURL)
	return e
}

// The server logs once that it withholds the routes, however many clients wait.
func TestRoutesWithheldAtStartupAreSentWhenTheStartupPeriodEnds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var log lines
		end := time.Now().Add(2 * time.Minute)
		s := New(Options{PriorsEnd: func() time.Time { return end }, Logger: log.logger()})
		defer s.publisher.Close()
		ctx, cancel := context.WithCancel(t.Context())
		defer synctest.Wait()
		defer cancel()
		version := tableOf(t, "a", "added-after-the-backup").Routes.Version
		clients := []*envoy{reconnect(s, routing.RoutesURL, version), reconnect(s, routing.RoutesURL, version)}
		go s.feed.run(ctx)
		publishServices(s, "a")
		requireAcked := func(want int) {
			t.Helper()
			synctest.Wait()
			if got := s.RouteAckStatus(fleet.Route{Host: "a", Prefix: "/"}); got.NumAcked != want || got.Total != 2 {
				t.Fatalf("%d of %d clients have acknowledged the route, want %d of 2", got.NumAcked, got.Total, want)
			}
			// The server cannot tell which other routes the clients have, so a wait for a removal has to wait too.
			if got := s.RouteAckStatus(fleet.Route{Host: "added-after-the-backup", Prefix: "/"}); got.Total-got.NumAcked != 2-want {
				t.Fatalf("%+v may still have the removed route, want %d clients", got, 2-want)
			}
		}

		time.Sleep(time.Until(end) - time.Second)
		requireAcked(0)
		clients[0].expectRoutes(t)
		if found := log.with("withholding updates", "type=routes before=2 now=1 until="+end.Format(time.RFC3339)); len(found) != 1 {
			t.Errorf("logged %q, want one line about the withheld routes", found)
		}

		time.Sleep(2 * time.Second)
		for _, e := range clients {
			e.answer(t, routing.RoutesURL, false)
		}
		requireAcked(2)
	})
}

// A state-of-the-world client that reconnects with the current clusters gets no response, so it sends no ACK either.
func TestReconnectingWithTheCurrentCDSVersionIsTreatedAsACK(t *testing.T) {
	s := New(Options{})
	defer s.publisher.Close()
	e := reconnect(s, routing.ClusterURL, tableOf(t, "a").Clusters.Version)

	// The test takes the steps of configFeed.run itself, so that a query can come between them and be cached.
	publishServices(s, "a")
	s.feed.applySnapshot(<-s.feed.pendingSnapshot)
	s.ClusterAckStatus("a")
	s.feed.lockAndOffer(e.configSubscriber)

	if got := s.ClusterAckStatus("a"); got.NumAcked != 1 || got.Total != 1 {
		t.Errorf("%d of %d clients have acknowledged the cluster, want 1 of 1", got.NumAcked, got.Total)
	}
}

// The deadline depends on whether another server is reachable, and losing that server is also what brings its clients.
func TestRoutesAreNotDelayedWhenTheStartupDeadlineIsExtendedAfterExpiring(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var end atomic.Pointer[time.Time]
		end.Store(new(time.Now().Add(10 * time.Second)))
		s := New(Options{PriorsEnd: func() time.Time { return *end.Load() }})
		defer s.publisher.Close()
		ctx, cancel := context.WithCancel(t.Context())
		defer synctest.Wait()
		defer cancel()
		newFakeEnvoy(s) // The feed starts with its first subscriber.
		go s.feed.run(ctx)
		publishServices(s, "a")
		time.Sleep(11 * time.Second)

		end.Store(new(time.Now().Add(20 * time.Second)))
		e := reconnect(s, routing.RoutesURL, tableOf(t, "a", "removed").Routes.Version)
		synctest.Wait()
		e.answer(t, routing.RoutesURL, false)
		if got := s.RouteAckStatus(fleet.Route{Host: "removed", Prefix: "/"}); len(got.Behind) > 0 {
			t.Errorf("%q may still have the removed route", got.Behind)
		}
	})
}
