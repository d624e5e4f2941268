package xds

import (
	"testing"
	"time"

	discoveryv3 "github.com/envoyproxy/go-control-plane/envoy/service/discovery/v3"

	"github.com/rollcall-fleet/rollcall/eds/internal/xds/routing"
	"github.com/rollcall-fleet/rollcall/fleet"
)

func TestRoutesStayAcknowledgedWhenEnvoyDisconnectsAfterADomainVerificationTokenChanges(t *testing.T) {
	withFeed(t, func(t *testing.T, s *Server, _ func() *envoy) {
		s.SetSiteMark("1")
		publishServices(s, "a.test")
		e := newFakeEnvoy(s)
		e.client.Public.Store(true)
		e.setPublic()
		for _, typeURL := range []string{routing.ClusterURL, routing.RoutesURL} {
			e.watch(typeURL)
			e.answer(t, typeURL, false)
		}
		s.SetSiteMark("2")
		e.answer(t, routing.RoutesURL, false)
		time.Sleep(time.Second)
		s.ledger.Close(e.client, true, time.Now())
		s.feed.removeSubscriber(e.configSubscriber)
		if st := s.RouteAckStatus(fleet.Route{Host: "a.test", Prefix: "/"}); st.NumAcked != 1 || st.Total != 1 {
			t.Errorf("%d of %d have acknowledged, want 1 of 1", st.NumAcked, st.Total)
		}
	})
}

func TestSiteMarkIsWithheldOnlyWhileTheRoutesOfAPublicEnvoyAre(t *testing.T) {
	afterStart(t, twoProtectedCopies, func(t *testing.T, s *Server, e *returningEnvoy, _ *lines) {
		e.requestEndpoints()
		s.Update(oneOpenCopy)
		e.expectNewRoutes(false, "while an endpoint is missing")
		if s.WithholdsSiteMark() {
			t.Error("the mark is withheld although no Envoy has outside callers")
		}
		s.feed.addPublicSubscriber(e.configSubscriber)
		if !s.WithholdsSiteMark() {
			t.Error("the mark is not withheld together with the routes")
		}
		time.Sleep(startupWait + 5*time.Second)
		e.expectNewRoutes(true, "after the wait")
		if s.WithholdsSiteMark() {
			t.Error("the mark is still withheld after the wait")
		}
	})
}

func TestSitesAreNotCheckedForAnEnvoyThatGetsPlainHTTPListenersFromTheServer(t *testing.T) {
	for name, tt := range map[string]struct {
		settings map[string]any
		want     bool
	}{
		"its own listeners":      {map[string]any{"public": true}, true},
		"the server's listeners": {map[string]any{"public": true, "listen": []any{"127.0.0.1:10000"}}, false},
	} {
		t.Run(name, func(t *testing.T) {
			s := start(t, Options{})
			s.Update(settled(service("shop", hostA)))
			c := sotwConfigClient{openADS(t, s.conn)}
			must(t, c.stream.Send(&discoveryv3.DiscoveryRequest{
				Node: nodeWith(t, tt.settings), TypeUrl: routing.RoutesURL, ResourceNames: []string{routing.RoutesName},
			}))
			expectResponse(t, c, routing.RoutesURL, routing.RoutesName)
			if got := s.HasPublicEnvoy(); got != tt.want {
				t.Errorf("the Envoy counts for site checks: %t, want %t", got, tt.want)
			}
		})
	}
}
