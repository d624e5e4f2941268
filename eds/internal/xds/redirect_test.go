package xds

import (
	"sync/atomic"
	"testing"
	"time"

	corev3 "github.com/envoyproxy/go-control-plane/envoy/config/core/v3"
	discoveryv3 "github.com/envoyproxy/go-control-plane/envoy/service/discovery/v3"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/rollcall-fleet/rollcall/eds/internal/xds/assignment"
)

// isRedirecting reports whether the server is still in the period after its start in which it sends Envoys away.
func (s *Server) isRedirecting() bool {
	s.startupStreams.mu.Lock()
	defer s.startupStreams.mu.Unlock()
	return s.startupStreams.streams != nil
}

// awaitCondition fails the test unless done returns true in time.
func awaitCondition(t *testing.T, what string, done func() bool) {
	t.Helper()
	// The sleep paces a bounded poll.
	for deadline := time.Now().Add(patience); !done(); time.Sleep(time.Millisecond) {
		if time.Now().After(deadline) {
			t.Fatalf("timed out waiting for %s", what)
		}
	}
}

func TestServerThatIsStillStartingRedirectsEnvoysWhenAnotherServerIsReady(t *testing.T) {
	t.Parallel()
	var peerReady atomic.Bool
	var rounds atomic.Int64
	s := start(t, Options{HasReadyPeer: func() bool {
		rounds.Add(1)
		return peerReady.Load()
	}})
	awaitThreeRounds := func() {
		t.Helper()
		want := rounds.Load() + 3
		awaitCondition(t, "three checks of the streams", func() bool { return rounds.Load() >= want || !s.isRedirecting() })
	}
	s.Update(unsettled(service("web", hostA)))
	c := openADS(t, s.conn)
	c.subscribe("web")
	s.eventually(t, "subscribed", subscribed("web"))
	grpcClient := openADS(t, s.conn) // A gRPC client would only reconnect to the same server.
	grpcClient.send(&discoveryv3.DiscoveryRequest{Node: &corev3.Node{Id: "program", UserAgentName: "gRPC Go"}, TypeUrl: assignment.TypeURL, ResourceNames: []string{"web"}})
	awaitCondition(t, "both subscriptions", func() bool { return s.ledger.Subscribers("web") == 2 })
	awaitThreeRounds()
	peerReady.Store(true)
	if _, err := c.recv(); status.Code(err) != codes.Unavailable {
		t.Errorf("the Envoy got %v, want Unavailable", err)
	}
	left := time.Now()
	for s.ledger.Subscribers("web") > 1 { // The gRPC client stays subscribed.
		// The sleep paces a bounded poll.
		if time.Sleep(time.Millisecond); time.Since(left) > 4*time.Second {
			t.Fatal("the redirected Envoy is still a subscriber after 4 s, which would delay drains")
		}
	}
	s.Update(settled(service("web", hostA)))
	if _, err := grpcClient.recv(); err != nil {
		t.Errorf("the gRPC client got %v, want a response", err)
	}
	c = openADS(t, s.conn)
	c.subscribe("web")
	c.ack(next(t, c, "1", "web: "+hostA))
	awaitThreeRounds()
	s.Update(settled(service("web", hostB)))
	next(t, c, "2", "web: "+hostB)
}

// The Envoy may not know any other EDS server.
func TestEnvoyIsNotRedirectedToAnotherServerAfterTheStartupPeriod(t *testing.T) {
	t.Parallel()
	s := start(t, Options{HasReadyPeer: func() bool { return true }})
	awaitCondition(t, "the end of the start-up period", func() bool { return !s.isRedirecting() })
	c := openADS(t, s.conn)
	c.subscribe("web")
	s.eventually(t, "subscribed", subscribed("web"))
	time.Sleep(3 * redirectInterval) // The Envoy must not be sent away for three check intervals.
	s.Update(settled(service("web", hostA)))
	next(t, c, "1", "web: "+hostA)
}
