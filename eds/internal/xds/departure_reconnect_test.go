package xds

import (
	"testing"

	discoveryv3 "github.com/envoyproxy/go-control-plane/envoy/service/discovery/v3"
)

// resubscribe subscribes like a client that already has a version from another server.
func resubscribe(c subscriber, name string) {
	const version = "1-0000000000000000"
	switch c := c.(type) {
	case *sotwClient:
		c.last.version = version
		c.subscribe(name)
	case *deltaClient:
		c.send(&discoveryv3.DeltaDiscoveryRequest{
			Node: node, ResourceNamesSubscribe: []string{name}, InitialResourceVersions: map[string]string{name: version},
		})
	}
}

func TestReconnectingStreamReceivesRecentlyRemovedEndpointsAsUnhealthy(t *testing.T) {
	onEachDepartureStream(t, func(t *testing.T, s *runningServer, open func() subscriber) {
		s.Update(settled(service("web", hostA, hostB)))
		s.Update(settled(service("web", hostB)))
		fresh, moved := open(), open()
		fresh.subscribe("web")
		next(t, fresh, "1", "web: "+hostB)
		resubscribe(moved, "web")
		moved.ack(next(t, moved, "1", "web: "+hostA+" leaves, "+hostB))
		moved.ack(next(t, moved, "2", "web: "+hostB))
		s.Update(settled(service("web", hostB, hostC)))
		next(t, moved, "3", "web: "+hostB+", "+hostC)
	})
}

func TestReconnectingClientIsNotSentEnoughUnhealthyEndpointsToEnterPanicMode(t *testing.T) {
	onEachDepartureStream(t, func(t *testing.T, s *runningServer, open func() subscriber) {
		s.Update(settled(service("web", hostA, hostB, hostC)))
		s.Update(settled(service("web", hostB, hostC)))
		s.Update(settled(service("web", hostC)))
		moved := open()
		resubscribe(moved, "web")
		next(t, moved, "1", "web: "+hostB+" leaves, "+hostC)
	})
}
