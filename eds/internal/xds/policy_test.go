package xds

import (
	"strings"
	"sync/atomic"
	"testing"
	"time"

	corev3 "github.com/envoyproxy/go-control-plane/envoy/config/core/v3"
	discoveryv3 "github.com/envoyproxy/go-control-plane/envoy/service/discovery/v3"

	"github.com/rollcall-fleet/rollcall/eds/internal/xds/routing"
)

// staticPolicy is a Policy that never changes.
type staticPolicy struct {
	allows func(id, service string) bool
}

func (r *staticPolicy) Allows(id, service string) bool { return r.allows(id, service) }

func fixedPolicy(allows func(id, service string) bool) func() Policy {
	policy := &staticPolicy{allows}
	return func() Policy { return policy }
}

// singleServicePolicy lets every client read exactly one service, which the test can change.
type singleServicePolicy struct{ atomic.Pointer[staticPolicy] }

func (o *singleServicePolicy) set(service string) {
	o.Store(&staticPolicy{func(_, name string) bool { return name == service }})
}

func (o *singleServicePolicy) policy() Policy { return o.Load() }

func TestClientReceivesOnlyClustersThatItMayRead(t *testing.T) {
	may := func(id, service string) bool { return id == "envoy-1" && service != "theirs" }
	onEachADSStream(t, Options{Policy: fixedPolicy(may)}, func(t *testing.T, s *runningServer, open func() configClient) {
		s.Update(settled(service("mine", hostA), service("theirs", hostB)))
		c := open()
		c.ask(routing.ClusterURL)
		expectResponse(t, c, routing.ClusterURL, "mine")
	})
}

func TestAccessPolicyChangeUpdatesTheClustersOfConnectedClients(t *testing.T) {
	t.Parallel()
	var may singleServicePolicy
	may.set("mine")
	onEachADSStream(t, Options{Policy: may.policy}, func(t *testing.T, s *runningServer, open func() configClient) {
		may.set("mine")
		s.Update(settled(service("mine", hostA), service("theirs", hostB)))
		c := open()
		c.ask(routing.ClusterURL)
		c.answer(expectResponse(t, c, routing.ClusterURL, "mine"), "")
		may.set("theirs")
		want := "theirs"
		if _, delta := c.(deltaConfigClient); delta {
			want = "theirs -mine"
		}
		expectResponse(t, c, routing.ClusterURL, want)
	})
}

// An Envoy that requests a cluster by name keeps waiting until it gets a response.
func TestDeniedClusterIsIndistinguishableFromAnUnknownService(t *testing.T) {
	may := func(_, service string) bool { return service != "theirs" }
	theirs := service("theirs", hostB)
	theirs.Protocol = "h2"
	onEachADSStream(t, Options{Policy: fixedPolicy(may)}, func(t *testing.T, s *runningServer, open func() configClient) {
		s.Update(settled(theirs))
		c := open()
		c.ask(routing.ClusterURL, "theirs")
		got := expectResponse(t, c, routing.ClusterURL, "theirs")
		s.Update(settled())
		unknown := open()
		unknown.ask(routing.ClusterURL, "theirs")
		if want := expectResponse(t, unknown, routing.ClusterURL, "theirs"); got.version != want.version {
			t.Errorf("the denied cluster has version %s, want %s as for an unknown service", got.version, want.version)
		}
	})
}

// A gRPC client keeps the clusters that it may not read, and an Envoy keeps the clusters in its bootstrap.
func TestAccessPolicyChangeUpdatesEndpointsWhenClustersAreUnchanged(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct{ agent, typeURL, names string }{
		{"gRPC Go", routing.ClusterURL, "mine"},
		{"envoy", routing.ClusterURL, "unknown"},
	} {
		t.Run(tt.agent, func(t *testing.T) {
			var may singleServicePolicy
			may.set("theirs")
			s := start(t, Options{Policy: may.policy})
			s.Update(settled(service("mine", hostA)))
			c := sotwConfigClient{openADS(t, s.conn)}
			must(t, c.stream.Send(&discoveryv3.DiscoveryRequest{Node: &corev3.Node{Id: "client", UserAgentName: tt.agent}, TypeUrl: tt.typeURL, ResourceNames: []string{tt.names}}))
			expectResponse(t, c, tt.typeURL, tt.names)
			c.subscribe("mine")
			c.ack(next(t, c, "2", "mine:"))
			may.set("mine")
			c.ack(next(t, c, "3", "mine: "+hostA))
			may.set("theirs")
			next(t, c, "4", "mine:")
		})
	}
}

// An Envoy reconnects with its old subscriptions, before it learns that a service is now denied.
func TestSubscribingToADeniedServiceDoesNotCloseTheADSStream(t *testing.T) {
	var may singleServicePolicy
	may.set("mine")
	s := start(t, Options{Policy: may.policy})
	s.Update(settled(service("mine", hostA), service("theirs", hostB)))
	c := sotwConfigClient{openADS(t, s.conn)}
	c.ask(routing.ClusterURL)
	c.answer(expectResponse(t, c, routing.ClusterURL, "mine"), "")
	c.subscribe("mine", "theirs")
	next(t, c, "2", "mine: "+hostA, "theirs:")
}

// A gRPC client requests each target by name, and uses one stream for all targets.
func TestGRPCClientReceivesAnEmptyAssignmentForADeniedService(t *testing.T) {
	may := func(_, service string) bool { return service == "mine" }
	s := start(t, Options{Policy: fixedPolicy(may)})
	s.Update(settled(service("mine", hostA), service("theirs", hostB)))
	c := sotwConfigClient{openADS(t, s.conn)}
	program := &corev3.Node{Id: "program", UserAgentName: "gRPC Go"}
	for _, typeURL := range []string{routing.ListenerURL, routing.ClusterURL} {
		must(t, c.stream.Send(&discoveryv3.DiscoveryRequest{Node: program, TypeUrl: typeURL, ResourceNames: []string{"mine", "theirs", "unknown"}}))
		expectResponse(t, c, typeURL, "mine theirs unknown")
	}
	c.subscribe("mine", "theirs", "unknown")
	next(t, c, "3", "mine: "+hostA, "theirs:", "unknown:")
	all := sotwConfigClient{openADS(t, s.conn)}
	must(t, all.stream.Send(&discoveryv3.DiscoveryRequest{Node: program, TypeUrl: routing.ClusterURL}))
	expectResponse(t, all, routing.ClusterURL, "mine")
}

func TestAccessPolicyChangeAppliesToOpenStreams(t *testing.T) {
	for name, open := range transports {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			var may singleServicePolicy
			may.set("mine")
			var refused refusalCounter
			s := start(t, Options{Policy: may.policy, Refused: refused.add})
			s.Update(settled(service("mine", hostA), service("theirs", hostB), service("others", hostC)))
			c := open(t, s.conn)
			c.subscribe("mine", "theirs")
			c.ack(next(t, c, "1", "mine: "+hostA, "theirs:"))
			all := open(t, s.conn)
			all.subscribe("*")
			all.ack(next(t, all, "1", "mine: "+hostA))
			s.eventuallyAcked(t, "mine", 2)
			may.set("theirs")
			c.ack(next(t, c, "2", "mine:", "theirs: "+hostB))
			all.ack(next(t, all, "2", "mine:", "theirs: "+hostB))
			// The server counts refusals after it triggers the responses.
			for deadline := time.Now().Add(patience); refused.of(refusedPolicy) < 3; time.Sleep(time.Millisecond) {
				if time.Now().After(deadline) {
					t.Fatalf("%d refusals were counted, want 3", refused.of(refusedPolicy))
				}
			}
		})
	}
}

// The policy changes between the client's two connections.
func TestReconnectingClientLosesTheEndpointsOfANewlyDeniedService(t *testing.T) {
	var may singleServicePolicy
	may.set("mine")
	s := start(t, Options{Policy: may.policy})
	s.Update(settled(service("mine", hostA), service("theirs", hostB)))
	before := openDeltaADS(t, s.conn)
	before.subscribe("mine", "theirs")
	had := make(map[string]string)
	for _, item := range next(t, before, "1", "mine: "+hostA, "theirs:").items {
		name, version, _ := strings.Cut(item, "@")
		had[name] = version
	}
	may.set("theirs")
	c := openDeltaADS(t, s.conn)
	c.send(&discoveryv3.DeltaDiscoveryRequest{Node: node, ResourceNamesSubscribe: []string{"mine", "theirs"}, InitialResourceVersions: had})
	next(t, c, "1", "mine:", "theirs: "+hostB)
}
