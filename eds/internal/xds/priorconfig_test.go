package xds

import (
	"context"
	"net/netip"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rollcall-fleet/rollcall/eds/internal/registry"
	"github.com/rollcall-fleet/rollcall/eds/internal/xds/assignment"
	"github.com/rollcall-fleet/rollcall/eds/internal/xds/ledger"
	"github.com/rollcall-fleet/rollcall/eds/internal/xds/resources"
	"github.com/rollcall-fleet/rollcall/eds/internal/xds/routing"
	"github.com/rollcall-fleet/rollcall/fleet"
)

const startupWait = time.Minute

// returningEnvoy is an envoy that connects with everything from an earlier snapshot, including the endpoints.
type returningEnvoy struct {
	*envoy
	t            *testing.T
	stream       *stream
	earlier      *registry.Snapshot
	table        *routing.Table
	hasEndpoints atomic.Bool // A response with endpoints is waiting.
}

// afterStart runs a test over both protocols, at a server that honours priors for startupWait. The Envoy has requested its
// clusters and routes, and the test decides when it requests its endpoints.
func afterStart(t *testing.T, earlier *registry.Snapshot, test func(*testing.T, *Server, *returningEnvoy, *lines)) {
	for _, transport := range []string{ledger.TransportDeltaADS, ledger.TransportADS} {
		t.Run(transport, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				var log lines
				end := time.Now().Add(startupWait)
				s := New(Options{PriorsEnd: func() time.Time { return end }, Logger: log.logger()})
				defer s.publisher.Close()
				ctx, cancel := context.WithCancel(t.Context())
				defer synctest.Wait()
				defer cancel()
				go s.feed.run(ctx)
				e := newReturningEnvoy(t, s, transport, earlier)
				defer s.cache.RemoveWatcher(e.stream.watcher)
				test(t, s, e, &log)
			})
		})
	}
}

func newReturningEnvoy(t *testing.T, s *Server, transport string, earlier *registry.Snapshot) *returningEnvoy {
	table, err := routing.New(routing.Options{}).Next(earlier)
	must(t, err)
	account, _ := s.ledger.Open(transport, "10.0.0.1:1", time.Now())
	e := &returningEnvoy{t: t, stream: s.newStream(account, ""), earlier: earlier, table: table}
	e.stream.config = &configStream{feed: s.feed, client: account}
	e.envoy = &envoy{&e.stream.config.configSubscriber, make(map[string]routing.Set)}
	if clusters := e.subscriptionFor(routing.ClusterURL); transport == ledger.TransportADS {
		clusters.initialVersion = table.Clusters.Version
	} else {
		versions := make(map[string]string)
		for _, cluster := range table.Clusters.Resources {
			versions[cluster.Name] = cluster.Version
		}
		clusters.setInitialVersions(versions)
	}
	routes := e.subscriptionFor(routing.RoutesURL)
	routes.typeURL = routing.RoutesURL
	routes.setInitialVersions(map[string]string{routing.RoutesName: table.Hosts.Version})
	s.feed.addSubscriber(e.configSubscriber)
	e.watch(routing.ClusterURL)
	e.watch(routing.RoutesURL)
	return e
}

func (e *returningEnvoy) requestEndpoints() {
	change := resources.WatchRequest{Initial: make(map[string]string), InitialIsPrior: true}
	total := registry.Service{}
	var names []string
	for _, s := range e.earlier.Services {
		names = append(names, e.table.ClusterOf(s.Name))
		a := assignment.New(s.Name, assignment.WrapEndpoints(s.Endpoints), nil)
		a.NeedsLogin = s.RequiresLogin()
		change.Initial[s.Name] = a.Version()
		total.Endpoints = append(total.Endpoints, s.Endpoints...)
	}
	if e.client.Transport == ledger.TransportADS { // Only the count in this version matters.
		change.Initial, change.InitialIsPrior = nil, false
		change.Prior, change.MustRespond = assignment.New("all", assignment.WrapEndpoints(total.Endpoints), nil).Version(), true
	}
	services, spelling := resources.SpellingOf(names)
	change.Add = services
	e.stream.setSpelling(spelling)
	e.stream.subscribed.set(services)
	e.watchEndpoints(change)
}

func (e *returningEnvoy) watchEndpoints(change resources.WatchRequest) {
	_, err := e.stream.watchEndpoints(change, func() { e.hasEndpoints.Store(true) })
	must(e.t, err)
}

// acceptEndpoints acknowledges the response with endpoints, if there is one.
func (e *returningEnvoy) acceptEndpoints() {
	synctest.Wait()
	if e.hasEndpoints.Swap(false) {
		e.stream.collect(e.client.Transport == ledger.TransportADS)
		e.stream.recordSent("nonce", true)
		e.client.Acks.Ack("nonce")
		e.watchEndpoints(resources.WatchRequest{})
	}
}

// acceptClusters acknowledges the response with clusters, if there is one.
func (e *returningEnvoy) acceptClusters() {
	if e.hasClusters() {
		e.answer(e.t, routing.ClusterURL, false)
	}
}

// expectNewRoutes checks whether the Envoy has been sent other routes than it connected with.
func (e *returningEnvoy) expectNewRoutes(want bool, when string) {
	e.t.Helper()
	synctest.Wait()
	version := e.lastSentVersion(routing.RoutesURL)
	if got := version != "" && version != e.table.Hosts.Version; got != want {
		e.t.Fatalf("%s, new routes were sent: %t, want %t", when, got, want)
	}
}

func protectedAdmin(addrs ...string) registry.Service {
	admin := service("admin", addrs...)
	admin.ForwardAuth = fleet.LoginRequired
	return admin
}

func (e *returningEnvoy) hasClusters() bool {
	synctest.Wait()
	e.mu.Lock()
	defer e.mu.Unlock()
	return e.got[routing.ClusterURL].Version != ""
}

var (
	twoProtectedCopies = withAdminRoute(protectedAdmin(hostA, hostB))
	oneOpenCopy        = withAdminRoute(service("admin", hostC))
)

func TestEnvoyKeepsItsLoginClusterAndRoutesForAsLongAsItsEndpoints(t *testing.T) {
	for name, now := range map[string]*registry.Snapshot{
		"the server knows an open copy": oneOpenCopy,
		"the server knows no copy":      withAdminRoute(registry.Service{Name: "admin", HasNoRecords: true}),
	} {
		t.Run(name, func(t *testing.T) {
			afterStart(t, twoProtectedCopies, func(t *testing.T, s *Server, e *returningEnvoy, _ *lines) {
				expectOldConfig := func(when string) {
					t.Helper()
					e.expectNewRoutes(false, when)
					if e.hasClusters() {
						t.Fatalf("%s, the clusters %q were sent", when, e.sent(routing.ClusterURL))
					}
				}
				s.Update(now)
				expectOldConfig("before the Envoy has requested its endpoints")
				e.requestEndpoints()
				time.Sleep(startupWait - time.Second)
				expectOldConfig("while the server may find its endpoints")
				time.Sleep(2 * time.Second)
				e.acceptClusters()
				e.expectNewRoutes(true, "after the wait")
				if got := e.sent(routing.ClusterURL); !slices.Equal(got, []string{"admin"}) {
					t.Errorf("after the wait, the clusters are %q", got)
				}
			})
		})
	}
}

// The routes of the last release lead to the service's own name, which has no endpoints any more.
func TestEnvoyOfTheLastReleaseGetsItsLoginClusterAndRoutesAtOnce(t *testing.T) {
	afterStart(t, withAdminRoute(service("admin", hostA, hostB)), func(t *testing.T, s *Server, e *returningEnvoy, _ *lines) {
		e.requestEndpoints()
		s.Update(withAdminRoute(protectedAdmin(hostA)))
		e.acceptClusters()
		e.expectNewRoutes(true, "without any time passing")
		if got := e.sent(routing.ClusterURL); !slices.Equal(got, []string{"admin/login"}) {
			t.Errorf("the clusters are %q", got)
		}
	})
}

func TestRestoredServerKeepsTheRoutesOfTheCopiesThatItHasYetToFind(t *testing.T) {
	newer := service("admin", hostA, hostB)
	newer.RequestTimeout = "5s"
	afterStart(t, withAdminRoute(newer), func(t *testing.T, s *Server, e *returningEnvoy, _ *lines) {
		s.feed.isRestored = true
		e.requestEndpoints()
		s.Update(oneOpenCopy)
		e.acceptClusters()
		time.Sleep(startupWait - time.Second)
		e.expectNewRoutes(false, "while the Envoy keeps its endpoints")
		if got := e.client.RoutesWithheld(); !strings.Contains(got, "all endpoints of admin,") {
			t.Errorf("the server reports %q", got)
		}
		time.Sleep(2 * time.Second)
		e.expectNewRoutes(true, "after the wait")
	})
}

func TestPlaceholderDoesNotReplaceTheClusterOfAnEnvoyThatHasYetToRequestItsEndpoints(t *testing.T) {
	afterStart(t, oneOpenCopy, func(t *testing.T, s *Server, e *returningEnvoy, _ *lines) {
		hasPlaceholder := func() bool {
			synctest.Wait()
			e.mu.Lock()
			defer e.mu.Unlock()
			return routing.IsPlaceholder(e.got[routing.ClusterURL].Find("admin"))
		}
		s.Update(withAdminRoute(registry.Service{Name: "admin", HasNoRecords: true}))
		if hasPlaceholder() {
			t.Fatal("the placeholder was sent before the Envoy could list its endpoints")
		}
		e.requestEndpoints()
		if time.Sleep(startupWait - time.Second); hasPlaceholder() {
			t.Fatal("the placeholder was sent while the server may still find the endpoints")
		}
		if time.Sleep(time.Second + maxRouteDelay); !hasPlaceholder() {
			t.Error("the placeholder was not sent after the wait")
		}
	})
}

func TestEnvoyThatNeverRequestsEndpointsGetsItsRoutesAfterTwoSeconds(t *testing.T) {
	afterStart(t, withAdminRoute(), func(t *testing.T, s *Server, e *returningEnvoy, _ *lines) {
		s.Update(oneOpenCopy)
		time.Sleep(maxRouteDelay - time.Millisecond)
		e.expectNewRoutes(false, "within the delay")
		time.Sleep(time.Millisecond)
		e.acceptClusters()
		e.expectNewRoutes(true, "after the delay")
	})
}

func TestRouteThatOpensAfterTheReconnectWaitsForItsEndpoints(t *testing.T) {
	afterStart(t, twoProtectedCopies, func(t *testing.T, s *Server, e *returningEnvoy, _ *lines) {
		e.requestEndpoints()
		s.Update(withAdminRoute(protectedAdmin(hostA))) // The routes are the same as the Envoy's.
		synctest.Wait()
		s.Update(oneOpenCopy)
		time.Sleep(startupWait - time.Second)
		e.expectNewRoutes(false, "while the Envoy keeps its endpoints")
	})
}

func TestRoutesAreNotDelayedIfNoEndpointIsMissing(t *testing.T) {
	stopped := registry.Service{Name: "admin", HasNoRecords: true}
	shop := service("shop", hostB)
	protectedShop := shop
	protectedShop.ForwardAuth = fleet.LoginRequired
	for name, tt := range map[string]struct{ earlier, now registry.Service }{
		"every service runs":    {service("admin", hostA), service("admin", hostA)},
		"a service has stopped": {service("admin"), stopped},
	} {
		t.Run(name, func(t *testing.T) {
			afterStart(t, withAdminRoute(tt.earlier, shop), func(t *testing.T, s *Server, e *returningEnvoy, log *lines) {
				e.requestEndpoints()
				s.Update(withAdminRoute(tt.now, protectedShop))
				e.acceptEndpoints()
				e.acceptClusters()
				e.expectNewRoutes(true, "without any time passing")
				if found := log.with("withholding"); len(found) > 0 || e.client.RoutesWithheld() != "" {
					t.Errorf("the server logs %q and reports %q", found, e.client.RoutesWithheld())
				}
			})
		})
	}
}

func TestWithheldRoutesAreExplainedAndHoldUpOnlyTheWaitsForThem(t *testing.T) {
	shop := service("shop", hostC)
	changedShop := shop
	changedShop.RequestTimeout = "5s"
	earlier := withAdminRoute(service("admin", hostA, hostB), shop)
	afterStart(t, earlier, func(t *testing.T, s *Server, e *returningEnvoy, log *lines) {
		e.requestEndpoints()
		s.Update(withAdminRoute(registry.Service{Name: "admin", HasNoRecords: true}, changedShop))
		e.acceptEndpoints()
		e.expectNewRoutes(false, "while the endpoints of admin are missing")

		waits := []ledger.AckStatus{s.ClusterAckStatus("shop"), s.RouteAckStatus(fleet.Route{Host: "shop", Prefix: "/"})}
		for _, got := range waits {
			if got.Acked() || len(got.Behind) > 0 || !strings.Contains(got.Withheld, "all endpoints of admin,") {
				t.Errorf("the wait has %+v, want it to name the service admin and no Envoy", got)
			}
		}
		if found := log.with("withholding updates", "type=routes"); len(found) != 1 {
			t.Errorf("logged %q, want one line about the withheld routes", found)
		}
		// Without delta, the endpoints of all services are withheld together.
		got := s.ServiceAcks("shop").StatusAt(netip.MustParseAddrPort(hostC))
		if e.client.Transport == ledger.TransportDeltaADS && !got.Acked() {
			t.Errorf("the wait for an endpoint of shop has %+v", got)
		}

		s.Update(withAdminRoute(service("admin", hostA, hostB), changedShop))
		time.Sleep(time.Second) // The cache reviews its waiting clients periodically.
		e.acceptEndpoints()
		e.acceptClusters()
		e.answer(t, routing.RoutesURL, false)
		if got := s.ClusterAckStatus("shop"); !got.Acked() || e.client.RoutesWithheld() != "" {
			t.Errorf("after admin has returned, the wait has %+v, and the server reports %q", got, e.client.RoutesWithheld())
		}
	})
}

func TestServiceThatBecomesInternalLosesItsPublicRouteAtOnceIfTheRoutesWereCurrent(t *testing.T) {
	afterStart(t, oneOpenCopy, func(t *testing.T, s *Server, e *returningEnvoy, _ *lines) {
		e.requestEndpoints()
		s.Update(oneOpenCopy)
		e.acceptEndpoints()
		e.expectNewRoutes(false, "while nothing has changed")
		e.setPublic()
		s.Update(withAdminRoute(internalAdmin()))
		e.expectNewRoutes(true, "once the service is internal")
	})
}
