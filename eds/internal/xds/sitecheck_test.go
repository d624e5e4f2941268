package xds

import (
	"testing"
	"time"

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
