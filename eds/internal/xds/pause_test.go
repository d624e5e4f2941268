package xds

import (
	"net/http"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"github.com/rollcall-fleet/rollcall/eds/internal/registry"
	"github.com/rollcall-fleet/rollcall/eds/internal/xds/routing"
)

// paused returns a snapshot of a server whose process was paused, and that has not yet caught up with gossip.
func paused(services ...registry.Service) *registry.Snapshot {
	snap := settled(services...)
	snap.Knowledge = registry.Conditions{Settled: true, Paused: true}.Knowledge()
	return snap
}

// Between the end of a pause and the next snapshot, the cache still holds the endpoints from before the pause.
func TestEndpointsAreWithheldAfterAProcessPauseUntilGossipCatchesUp(t *testing.T) {
	onEachStream(t, func(t *testing.T, s *runningServer, c subscriber) {
		var slept atomic.Bool
		s.cache.KnowledgeNow = func() registry.Knowledge {
			if slept.Load() {
				return settled().Knowledge.Interrupted()
			}
			return settled().Knowledge
		}
		s.Update(settled(service("web", hostA)))
		unavailable := func(when string) {
			t.Helper()
			if w := post(s.ServeRESTv3, pollBody("", "web")); w.Code != http.StatusServiceUnavailable {
				t.Errorf("%s: status %d, want 503", when, w.Code)
			}
		}
		slept.Store(true)
		c.subscribe("web")
		s.eventually(t, "subscribed", subscribed("web"))
		unavailable("after the pause")
		s.Update(paused(service("web", hostA)))
		slept.Store(false)
		unavailable("before catching up with gossip")
		s.Update(settled(service("web", hostB)))
		next(t, c, "1", "web: "+hostB)
	})
}

func TestClustersAreWithheldAfterAProcessPauseUntilGossipCatchesUp(t *testing.T) {
	withFeed(t, func(t *testing.T, s *Server, open func() *envoy) {
		open()
		publishServices(s, "web")
		synctest.Wait()
		s.feed.announce(paused())
		late := open()
		synctest.Wait()
		if sent := late.sent(routing.ClusterURL); len(sent) > 0 {
			t.Errorf("sent the clusters %v before catching up with gossip, want none", sent)
		}
		publishServices(s, "web")
		synctest.Wait()
		if sent := late.sent(routing.ClusterURL); len(sent) != 1 {
			t.Errorf("sent the clusters %v after catching up with gossip, want one", sent)
		}
	})
}
