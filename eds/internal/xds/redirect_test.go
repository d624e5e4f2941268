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

func TestEnvoyThatWaitsIsSentToAnotherServerThatIsReady(t *testing.T) {
	t.Parallel()
	var others atomic.Bool
	s := start(t, Options{Others: others.Load})
	s.Update(unsettled(service("web", hostA)))
	c := openADS(t, s.conn)
	c.subscribe("web")
	s.eventually(t, "subscribed", subscribed("web"))
	program := openADS(t, s.conn) // comes back to the same server
	program.send(&discoveryv3.DiscoveryRequest{Node: &corev3.Node{Id: "program", UserAgentName: "gRPC Go"}, TypeUrl: assignment.TypeURL, ResourceNames: []string{"web"}})
	time.Sleep(3 * redirectInterval)
	others.Store(true)
	if _, err := c.recv(); status.Code(err) != codes.Unavailable {
		t.Errorf("an Envoy receives %v", err)
	}
	left := time.Now()
	for s.ledger.Subscribers("web") > 1 { // the program
		if time.Sleep(time.Millisecond); time.Since(left) > 4*time.Second {
			t.Fatal("an upstream that stops waits for the Envoy 4 s later")
		}
	}
	s.Update(settled(service("web", hostA)))
	if _, err := program.recv(); err != nil {
		t.Errorf("a gRPC program receives %v", err)
	}
	c = openADS(t, s.conn)
	c.subscribe("web")
	c.ack(next(t, c, "1", "web: "+hostA))
	time.Sleep(3 * redirectInterval)
	s.Update(settled(service("web", hostB)))
	next(t, c, "2", "web: "+hostB)
}

// It may know no other one.
func TestEnvoyThatComesBackAfterSomeSecondsWaits(t *testing.T) {
	t.Parallel()
	s := start(t, Options{Others: func() bool { return true }})
	time.Sleep(redirectPeriod + redirectInterval)
	c := openADS(t, s.conn)
	c.subscribe("web")
	s.eventually(t, "subscribed", subscribed("web"))
	time.Sleep(3 * redirectInterval)
	s.Update(settled(service("web", hostA)))
	next(t, c, "1", "web: "+hostA)
}
