package xds

import (
	"testing"

	discoveryv3 "github.com/envoyproxy/go-control-plane/envoy/service/discovery/v3"

	"github.com/rollcall-fleet/rollcall/eds/internal/registry/registrytest"
	"github.com/rollcall-fleet/rollcall/eds/internal/xds/ledger"
)

// Envoy repeats a request, with the nonce that it acknowledged, when a cluster needs its
// endpoints again.
func TestRequestThatRepeatsAnAcknowledgedNonceGetsANewResponse(t *testing.T) {
	for name, open := range map[string]func(*testing.T, *runningServer) *sotwClient{
		ledger.TransportEDS: func(t *testing.T, s *runningServer) *sotwClient { return openEDS(t, s.conn) },
		ledger.TransportADS: func(t *testing.T, s *runningServer) *sotwClient { return openADS(t, s.conn) },
	} {
		t.Run(name, func(t *testing.T) {
			s := start(t, Options{})
			s.Update(settled(service("api", hostA), service("web", hostB)))
			c := open(t, s)
			both := []string{"api: " + hostA, "web: " + hostB}

			c.subscribe("api", "web")
			first := next(t, c, "1", both...)
			c.ack(first)
			c.ack(first) // This repeats the nonce, so it is a request and not an ACK.
			second := next(t, c, "2", both...)
			if second.version != first.version {
				t.Errorf("the same content has version %q, want %q as before", second.version, first.version)
			}
			c.ack(second)
			c.subscribe("api", "web")
			c.ack(next(t, c, "3", both...))
			c.subscribe("web") // Envoy removed a cluster, and may have updated another at the same time.
			c.ack(next(t, c, "4", both[1]))
			c.subscribe("api", "web")
			third := next(t, c, "5", both...)
			c.nack(third, "no")
			c.nack(third, "no") // A repeated NACK gets no response.
			c.subscribe("api", "web")
			c.ack(next(t, c, "6", both...))

			s.Update(settled(service("api", hostC), service("web", hostB)))
			c.ack(next(t, c, "7", "api: "+hostC, "web: "+hostB))
			s.eventually(t, "acknowledged", acked("api"))
		})
	}
}

// A client that omits version_info would otherwise cause an endless loop of responses.
func TestRepeatedNonceWithoutAVersionGetsNoResponse(t *testing.T) {
	s := start(t, Options{})
	s.Update(settled(service("web", hostA)))
	c := openADS(t, s.conn)
	c.subscribe("web")
	first := next(t, c, "1", "web: "+hostA)
	for range 3 {
		c.send(&discoveryv3.DiscoveryRequest{ResourceNames: []string{"web"}, ResponseNonce: first.nonce})
	}
	c.ack(first)
	s.eventually(t, "acknowledged", acked("web"))
	s.Update(settled(service("web", hostB)))
	next(t, c, "2", "web: "+hostB)
}

func TestEDSRequestWithoutNamesSubscribesToNothing(t *testing.T) {
	onEachStream(t, func(t *testing.T, s *runningServer, c subscriber) {
		s.Update(settled(service("web", hostA)))
		c.subscribe()
		s.eventually(t, "the request is recorded", func(c ledger.Client) bool { return c.Node == node.GetId() })
		s.Update(settled(service("web", hostB)))
		if st := s.ledger.ServiceAcks("web").StatusAt(registrytest.Endpoint(hostA).Addr); st.Total != 0 {
			t.Errorf("the removal waits for %d clients without subscriptions, want 0", st.Total)
		}
		c.subscribe("web")
		c.ack(next(t, c, "1", "web: "+hostB)) // Nonce 1 proves that nothing was sent before.
		s.eventually(t, "acknowledged", acked("web"))
	})
}

// Once a wildcard client subscribes to a single service, it is no longer a subscriber of the other services.
func TestEndpointRemovalDoesNotWaitForAFormerWildcardSubscriber(t *testing.T) {
	unsubscribers := map[string]func(subscriber){
		ledger.TransportADS: func(c subscriber) { c.subscribe("web") },
		ledger.TransportDeltaADS: func(c subscriber) {
			c.(*deltaClient).send(&discoveryv3.DeltaDiscoveryRequest{
				ResourceNamesUnsubscribe: []string{"*"}, ResourceNamesSubscribe: []string{"web"},
			})
		},
	}
	for transport, unsubscribe := range unsubscribers {
		t.Run(transport, func(t *testing.T) {
			s := start(t, Options{})
			s.Update(settled(service("api", hostA), service("web", hostB)))
			c := transports[transport](t, s.conn)
			c.subscribe("*")
			c.ack(next(t, c, "1", "api: "+hostA, "web: "+hostB))
			unsubscribe(c)
			c.ack(next(t, c, "2", "web: "+hostB))
			s.eventually(t, "subscribed only to web", subscribed("web"))
			s.Update(settled(service("web", hostB)))
			if st := s.ledger.ServiceAcks("api").StatusAt(registrytest.Endpoint(hostA).Addr); st.Total != 0 {
				t.Errorf("the removal waits for %d clients, want 0", st.Total)
			}
		})
	}
}

// Unsubscribing from a name that was never subscribed is not an error.
func TestUnsubscribingFromANeverSubscribedResourceIsIgnored(t *testing.T) {
	s := start(t, Options{})
	s.Update(settled(service("web", hostA)))
	c := openDeltaADS(t, s.conn)
	c.send(&discoveryv3.DeltaDiscoveryRequest{Node: node, ResourceNamesSubscribe: []string{"web"}, ResourceNamesUnsubscribe: []string{"never", "*"}})
	c.ack(next(t, c, "1", "web: "+hostA))
	s.Update(settled(service("web", hostB)))
	next(t, c, "2", "web: "+hostB)
}

// The first request of a stream may be about a response of an older stream.
func TestFirstRequestOnAStreamIsAnsweredEvenWithErrorDetail(t *testing.T) {
	onEachStream(t, func(t *testing.T, s *runningServer, c subscriber) {
		s.Update(settled(service("web", hostA)))
		if sotw, ok := c.(*sotwClient); ok {
			sotw.names = []string{"web"}
			sotw.nack(reply{nonce: "17"}, "no")
		} else {
			c.nack(reply{nonce: "17"}, "no")
			c.subscribe("web")
		}
		c.ack(next(t, c, "1", "web: "+hostA))
		s.eventually(t, "acknowledged", acked("web"))
	})
}

// gRPC clients do not acknowledge a response of a type that they no longer subscribe to.
func TestUnsubscribingTakesEffectWhileAResponseIsUnacknowledged(t *testing.T) {
	s := start(t, Options{})
	s.Update(settled(service("api", hostA), service("web", hostB)))
	c := openADS(t, s.conn)
	c.subscribe("api", "web")
	c.ack(next(t, c, "1", "api: "+hostA, "web: "+hostB))
	s.eventually(t, "acknowledged", acked("web"))
	s.Update(settled(service("api", hostB), service("web", hostC)))
	missed := next(t, c, "2", "api: "+hostB, "web: "+hostC)
	c.subscribe("web") // This request carries the first nonce.
	s.eventually(t, "subscribed only to web", subscribed("web"))
	c.ack(missed) // This ACK gets no response.
	s.eventually(t, "acknowledged", acked("web"))
	s.Update(settled(service("web", hostA)))
	next(t, c, "3", "web: "+hostA)
	c.subscribe()
	s.eventually(t, "no subscriptions", subscribed())
	c.subscribe("api") // This request still carries the second nonce.
	next(t, c, "4", "api:")
}
