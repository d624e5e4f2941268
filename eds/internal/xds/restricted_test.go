package xds

import (
	"fmt"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
	"time"

	corev3 "github.com/envoyproxy/go-control-plane/envoy/config/core/v3"
	discoveryv3 "github.com/envoyproxy/go-control-plane/envoy/service/discovery/v3"
	"google.golang.org/protobuf/types/known/structpb"

	"github.com/rollcall-fleet/rollcall/eds/internal/registry"
	"github.com/rollcall-fleet/rollcall/eds/internal/xds/assignment"
	"github.com/rollcall-fleet/rollcall/eds/internal/xds/ledger"
	"github.com/rollcall-fleet/rollcall/eds/internal/xds/routing"
)

// nodeWith returns a node with these settings for rollcall.
func nodeWith(t *testing.T, settings map[string]any) *corev3.Node {
	metadata, err := structpb.NewStruct(map[string]any{metadataKey: settings})
	must(t, err)
	return &corev3.Node{Id: "envoy-1", Metadata: metadata}
}

func deniedBecause(service, reason string) func(ledger.Client) bool {
	return func(c ledger.Client) bool {
		return slices.ContainsFunc(c.Services, func(p ledger.Progress) bool {
			return p.Name == service && strings.Contains(p.Denied, reason) && (reason == "") == (p.Denied == "")
		})
	}
}

func TestProtectedServiceHasEndpointsOnlyUnderItsLoginName(t *testing.T) {
	onEachStream(t, func(t *testing.T, s *runningServer, c subscriber) {
		s.Update(settled(service("admin", hostA)))
		c.subscribe("admin", "admin/login")
		c.ack(next(t, c, "1", "admin/login: "+hostA, "admin: "+hostA))
		s.Update(settled(protectedAdmin(hostA, hostB)))
		c.ack(next(t, c, "2", "admin/login: "+hostA+", "+hostB, "admin:"))
		s.eventually(t, "one service", subscribed("admin"))
		s.eventually(t, "the ACK", acked("admin"))
		s.Update(settled(service("admin", hostA, hostB)))
		next(t, c, "3", "admin/login: "+hostA+", "+hostB, "admin: "+hostA+", "+hostB)
	})
}

func TestClientThatAsksForAProtectedServiceByItsOwnNameIsToldWhatToDo(t *testing.T) {
	onEachStream(t, func(t *testing.T, s *runningServer, c subscriber) {
		s.Update(settled(protectedAdmin(hostA)))
		c.subscribe("admin")
		c.ack(next(t, c, "1", "admin:"))
		s.eventually(t, "the reason", deniedBecause("admin", "use `rollcall envoy run --dynamic`"))
		if delta, isDelta := c.(*deltaClient); isDelta {
			delta.send(&discoveryv3.DeltaDiscoveryRequest{
				ResourceNamesSubscribe: []string{"admin/login"}, ResourceNamesUnsubscribe: []string{"admin"},
			})
		} else {
			c.subscribe("admin/login")
		}
		next(t, c, "2", "admin/login: "+hostA)
		s.eventually(t, "no reason", deniedBecause("admin", ""))
	})
}

func TestWildcardGetsNoEndpointsOfAProtectedService(t *testing.T) {
	onEachStream(t, func(t *testing.T, s *runningServer, c subscriber) {
		s.Update(settled(protectedAdmin(hostA)))
		c.subscribe("*", "admin/login")
		next(t, c, "1", "admin/login: "+hostA, "admin:")
	})
}

func TestLoginNameOfTheWildcardIsNoWildcard(t *testing.T) {
	onEachStream(t, func(t *testing.T, s *runningServer, c subscriber) {
		s.Update(settled(protectedAdmin(hostA)))
		c.subscribe("*/login", "/login")
		next(t, c, "1", "*/login:", "/login:")
	})
}

func TestPublicEnvoyGetsOnlyTheInternalServicesThatItNeeds(t *testing.T) {
	internal := func(name string) registry.Service {
		s := service(name, hostA)
		s.Internal = "true"
		return s
	}
	wiki := service("wiki", hostB)
	wiki.ForwardAuth = "gate/check"
	s := start(t, Options{})
	s.Update(settled(internal("admin"), internal("db"), internal("gate"), wiki))
	c := openDeltaEDS(t, s.conn)
	c.send(&discoveryv3.DeltaDiscoveryRequest{
		Node:                   nodeWith(t, map[string]any{"public": true, "tcp": []any{"db"}}),
		ResourceNamesSubscribe: []string{"admin", "admin/login", "db", "gate"},
	})
	c.ack(next(t, c, "1", "admin/login:", "admin:", "db: "+hostA, "gate: "+hostA))
	s.eventually(t, "the reason", deniedBecause("admin", "a public Envoy gets no internal service"))
	s.Update(settled(service("admin", hostA), internal("db"), internal("gate")))
	next(t, c, "2", "admin/login: "+hostA, "admin: "+hostA, "gate:")
}

func TestRESTServesRestrictedServicesLikeStreamsDo(t *testing.T) {
	db := service("db", hostB)
	db.Internal = "true"
	s := start(t, Options{})
	s.Update(settled(protectedAdmin(hostA), db))
	for _, tt := range []struct {
		name                    string
		isPublic, getsEndpoints bool
	}{{"admin", false, false}, {"admin/login", false, true}, {"db", false, true}, {"db", true, false}, {"db/login", true, false}} {
		w := httptest.NewRecorder()
		body := fmt.Sprintf(`{"node":{"id":"a","metadata":{"rollcall":{"public":%t}}},"resource_names":[%q]}`, tt.isPublic, tt.name)
		s.ServeRESTv3(w, httptest.NewRequest(http.MethodPost, "/v3/discovery:endpoints", strings.NewReader(body)))
		hasName := strings.Contains(w.Body.String(), fmt.Sprintf(`"cluster_name":%q`, tt.name))
		if !hasName || strings.Contains(w.Body.String(), "10.0.0.") != tt.getsEndpoints {
			t.Errorf("for %+v, the response is %d %s", tt, w.Code, w.Body)
		}
	}
	w := httptest.NewRecorder()
	s.ServeRegistration(w, httptest.NewRequest(http.MethodGet, "/v1/registration/admin", nil), "admin")
	if got := w.Body.String(); got != `{"hosts":[]}` {
		t.Errorf("the v1 response is %s", got)
	}
}

// The client has two endpoints of each service, and the server has found only one.
func TestStartingServerClosesAServiceButLetsTheClientKeepTheOthers(t *testing.T) {
	versionWith := func(count int) string {
		return assignment.New("any", assignment.WrapEndpoints(largeService(count, 1).Endpoints), nil).Version()
	}
	startServer := func(t *testing.T) *runningServer {
		s := start(t, Options{PriorsEnd: func() time.Time { return time.Now().Add(time.Hour) }})
		s.Update(settled(service("admin", hostA), service("shop", hostB)))
		return s
	}
	awaitWithholding := func(t *testing.T, s *runningServer) {
		s.eventually(t, "the wait", func(c ledger.Client) bool { return c.Withheld })
		s.Update(settled(protectedAdmin(hostA), service("shop", hostB)))
	}
	t.Run("delta", func(t *testing.T) {
		s := startServer(t)
		c := openDeltaADS(t, s.conn)
		c.send(&discoveryv3.DeltaDiscoveryRequest{
			Node: node, ResourceNamesSubscribe: []string{"admin", "shop"},
			InitialResourceVersions: map[string]string{"admin": versionWith(2), "shop": versionWith(2)},
		})
		awaitWithholding(t, s)
		c.ack(next(t, c, "1", "admin:"))
		c.subscribe("admin/login")
		next(t, c, "2", "admin/login: "+hostA, "admin:")
	})
	t.Run("state of the world", func(t *testing.T) {
		s := startServer(t)
		c := openADS(t, s.conn)
		c.last.version = versionWith(4)
		c.subscribe("admin", "shop")
		awaitWithholding(t, s)
		partial := next(t, c, "1", "admin:")
		if partial.version != versionWith(4) {
			t.Errorf("the version is %s, so the next server would not let the client keep shop", partial.version)
		}
		c.ack(partial)
		c.subscribe("admin/login", "shop")
		c.ack(next(t, c, "2", "admin/login: "+hostA))
		s.Update(settled(protectedAdmin(hostA), service("shop", hostA, hostB, hostC)))
		next(t, c, "3", "admin/login: "+hostA, "shop: "+hostA+", "+hostB+", "+hostC)
	})
}

func TestDeltaClientThatReconnectsWithItsLoginNameIsSentOnlyWhatItLacks(t *testing.T) {
	s := start(t, Options{})
	s.Update(settled(protectedAdmin(hostA), service("shop", hostB)))
	first := openDeltaADS(t, s.conn)
	first.subscribe("admin/login")
	_, version, _ := strings.Cut(next(t, first, "1", "admin/login: "+hostA).items[0], "@")
	reconnect := func(names ...string) subscriber {
		c := openDeltaADS(t, s.conn)
		c.send(&discoveryv3.DeltaDiscoveryRequest{
			Node: node, ResourceNamesSubscribe: names, InitialResourceVersions: map[string]string{"admin/login": version},
		})
		return c
	}
	next(t, reconnect("admin/login", "shop"), "1", "shop: "+hostB)
	next(t, reconnect("admin", "admin/login"), "1", "admin/login: "+hostA, "admin:")
}

// hostB is a protected copy, which comes and goes while the client changes its names.
func TestProtectedCopyIsNeverSentUnderTheOwnName(t *testing.T) {
	onEachStream(t, func(t *testing.T, s *runningServer, c subscriber) {
		dice := rand.New(rand.NewPCG(1, 2))
		choices := [][]string{{"admin"}, {"admin/login"}, {"admin", "admin/login"}}
		for round := range 200 {
			admin := service("admin", hostA)
			if dice.IntN(2) == 0 {
				admin = protectedAdmin(hostA, hostB)
			}
			mark := fmt.Sprintf("10.1.0.%d:80", round+1)
			names := append(slices.Clone(choices[dice.IntN(len(choices))]), "mark")
			if delta, isDelta := c.(*deltaClient); isDelta {
				delta.send(&discoveryv3.DeltaDiscoveryRequest{ResourceNamesUnsubscribe: choices[dice.IntN(len(choices))]})
			}
			c.subscribe(names...)
			s.Update(settled(admin, service("mark", mark)))
			for isCurrent := false; !isCurrent; {
				r, err := c.recv()
				must(t, err)
				if slices.Contains(r.hosts["admin"], hostB) {
					t.Fatalf("in round %d, the response is %q", round, r.lines())
				}
				c.ack(r)
				isCurrent = slices.Contains(r.hosts["mark"], mark)
			}
		}
	})
}

// Envoy stops reporting the requests that are in flight on the cluster that it removes.
func TestNewLoginCountsAsAClusterUpdateForDrains(t *testing.T) {
	withFeed(t, func(t *testing.T, s *Server, open func() *envoy) {
		s.Update(oneOpenCopy)
		e := open()
		e.client.Acks.Subscribe([]string{"admin"})
		e.answer(t, routing.ClusterURL, false)
		time.Sleep(time.Minute)
		s.Update(twoProtectedCopies)
		e.answer(t, routing.ClusterURL, false)
		if got := s.ledger.ListSubscribers("admin"); len(got) != 1 || !got[0].Since.Equal(time.Now()) {
			t.Errorf("the subscribers are %+v, want one whose cluster was replaced just now", got)
		}
	})
}
