package xds

import (
	"net/http"
	"strings"
	"testing"
	"time"

	corev3 "github.com/envoyproxy/go-control-plane/envoy/config/core/v3"
	discoveryv3 "github.com/envoyproxy/go-control-plane/envoy/service/discovery/v3"

	"github.com/rollcall-fleet/rollcall/eds/internal/override/zoneaware"
	"github.com/rollcall-fleet/rollcall/eds/internal/registry"
	"github.com/rollcall-fleet/rollcall/eds/internal/xds/ledger"
	"github.com/rollcall-fleet/rollcall/eds/internal/xds/resources"
	"github.com/rollcall-fleet/rollcall/fleet"
)

// The zones of hostA, hostB and hostC.
var zones = map[string]fleet.Locality{
	hostA: {Region: "eu", Zone: "a"}, hostB: {Region: "eu", Zone: "b"}, hostC: {Region: "us", Zone: "a"},
}

// zoned is service with endpoints in these zones.
func zoned(name string, hosts ...string) registry.Service {
	s := service(name, hosts...)
	for _, h := range s.Endpoints {
		h.Locality = zones[h.Addr.String()]
	}
	return s
}

// subscribeFrom is subscribe for a client in the zone of a host.
func subscribeFrom(c subscriber, host string, names ...string) {
	node := &corev3.Node{Id: "envoy-1", Locality: &corev3.Locality{Region: zones[host].Region, Zone: zones[host].Zone}}
	switch c := c.(type) {
	case *sotwClient:
		c.names = names
		c.send(&discoveryv3.DiscoveryRequest{Node: node, ResourceNames: names})
	case *deltaClient:
		c.send(&discoveryv3.DeltaDiscoveryRequest{Node: node, ResourceNamesSubscribe: names})
	}
}

// versionFor is that of web for a client in the zone of a host.
func (s *Server) versionFor(host string) string {
	p, _ := s.cache.Lookup([]string{"web"}, "", resources.Variant{Zone: zoneaware.Client{Scope: s.opts.Near, Locality: zones[host]}})
	return p.Version
}

func TestClientFollowsTheAssignmentOfItsZone(t *testing.T) {
	for name, open := range transports {
		t.Run(name, func(t *testing.T) {
			s := serve(t, newServer(Options{Near: zoneaware.Zone}, 10*patience))
			s.Update(settled(zoned("web", hostA, hostB, hostC)))
			if s.versionFor(hostA) == s.versionFor("") || s.versionFor(hostA) == s.versionFor(hostC) {
				t.Fatal("two zones have one version")
			}
			c := open(t, s.conn)
			subscribeFrom(c, hostA, "web")
			r := next(t, c, "1", "web: "+hostA+", "+hostB+", "+hostC)
			if r.version != s.versionFor(hostA) {
				t.Errorf("the version is %s, want %s", r.version, s.versionFor(hostA))
			}
			c.ack(r)
			s.eventually(t, "the first is acknowledged", acked("web"))

			s.holdDeparturesOpen(t, "web")
			s.Update(settled(zoned("web", hostA, hostC)))
			c.ack(next(t, c, "2", "web: "+hostA+", "+hostB+" leaves, "+hostC))
			c.ack(next(t, c, "3", "web: "+hostA+", "+hostC))
			s.eventuallyAcked(t, "web", 1)
			s.Update(settled(zoned("web", hostA, hostB, hostC)))
			next(t, c, "4", "web: "+hostA+", "+hostB+", "+hostC)
		})
	}
}

func TestClientThatReturnsWithTheVersionOfItsZoneIsSentNothing(t *testing.T) {
	s := start(t, Options{Near: zoneaware.Zone})
	s.Update(settled(zoned("web", hostA, hostB)))
	c := openDeltaADS(t, s.conn)
	c.send(&discoveryv3.DeltaDiscoveryRequest{
		Node:                   &corev3.Node{Locality: &corev3.Locality{Region: "eu", Zone: "a"}},
		ResourceNamesSubscribe: []string{"web"}, InitialResourceVersions: map[string]string{"web": s.versionFor(hostA)},
	})
	s.eventually(t, "it has what is current", func(c ledger.Client) bool { return len(c.Services) == 1 && c.Services[0].Acked != "" })
	s.Update(settled(zoned("web", hostB)))
	next(t, c, "1", "web: "+hostB)
}

// What an operator sets for a service comes before what the server is told.
func TestClientFollowsTheScopeOfTheService(t *testing.T) {
	s := start(t, Options{Near: zoneaware.Off})
	web := zoned("web", hostA, hostB)
	s.Update(settled(web))
	c := openDeltaADS(t, s.conn)
	subscribeFrom(c, hostA, "web")
	r := next(t, c, "1", "web: "+hostA+", "+hostB)
	c.ack(r)
	web.Near = zoneaware.Zone
	s.Update(settled(web))
	zone := next(t, c, "2", "web: "+hostA+", "+hostB)
	if zone.version == r.version {
		t.Error("the client is sent what it had")
	}
	c.ack(zone)
	web.Near = zoneaware.Off
	s.Update(settled(web))
	if again := next(t, c, "3", "web: "+hostA+", "+hostB); again.version != r.version {
		t.Errorf("the version is %s, want %s", again.version, r.version)
	}
}

func TestPollerReceivesTheEndpointsOfItsZoneFirst(t *testing.T) {
	s := newWithoutDepartures(Options{Near: zoneaware.Zone})
	body := func(version string) string {
		return strings.Replace(pollBody(version, "web"), `"node":{`, `"node":{"locality":{"region":"us","zone":"a"},`, 1)
	}
	s.Update(settled(zoned("web", hostA, hostC)))
	version, clas := decodeV3(t, post(s.ServeRESTv3, body("")))
	priorities := make(map[string]uint32)
	for _, l := range clas[0].GetEndpoints() {
		priorities[l.GetLocality().GetRegion()] = l.GetPriority()
	}
	if len(priorities) != 2 || priorities["us"] != 0 || priorities["eu"] != 1 {
		t.Errorf("the priorities are %v", priorities)
	}
	if w := post(s.ServeRESTv3, body(version)); w.Code != http.StatusNotModified {
		t.Errorf("nothing has changed, and the answer is %d %s", w.Code, w.Body)
	}
}

// go-control-plane keeps the first node for the life of a stream.
func TestPlaceOfAClientIsKeptOnce(t *testing.T) {
	s := New(Options{Near: zoneaware.Zone})
	c, _ := s.ledger.Open(ledger.TransportADS, "peer", time.Time{})
	st := s.newStream(c, "")
	node := &corev3.Node{Locality: &corev3.Locality{Region: "eu", Zone: "a"}}
	if _, err := st.identifyNode(node); err != nil {
		t.Fatal(err)
	}
	if node.Locality != nil || st.watcher.Zone.Locality != zones[hostA] {
		t.Errorf("the node has %v, the watcher %v", node.GetLocality(), st.watcher.Zone)
	}
}
