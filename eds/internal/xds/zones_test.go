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

// zones holds the locality of each test endpoint.
var zones = map[string]fleet.Locality{
	hostA: {Region: "eu", Zone: "a"}, hostB: {Region: "eu", Zone: "b"}, hostC: {Region: "us", Zone: "a"},
}

// zoned returns a service whose endpoints have their localities from zones.
func zoned(name string, hosts ...string) registry.Service {
	s := service(name, hosts...)
	for _, h := range s.Endpoints {
		h.Locality = zones[h.Addr.String()]
	}
	return s
}

// subscribeFrom subscribes as a client in the same zone as host.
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

// versionFor returns the version of web for a client in the same zone as host.
func (s *Server) versionFor(host string) string {
	p, _ := s.cache.Lookup([]string{"web"}, "", resources.Variant{Zone: zoneaware.Client{Scope: s.opts.Near, Locality: zones[host]}}, resources.Audience{})
	return p.Version
}

func TestClientReceivesTheAssignmentForItsZone(t *testing.T) {
	for name, open := range transports {
		t.Run(name, func(t *testing.T) {
			s := serve(t, newServer(Options{Near: zoneaware.Zone}, 10*patience))
			s.Update(settled(zoned("web", hostA, hostB, hostC)))
			if s.versionFor(hostA) == s.versionFor("") || s.versionFor(hostA) == s.versionFor(hostC) {
				t.Fatal("two zones have the same version, want different versions")
			}
			c := open(t, s.conn)
			subscribeFrom(c, hostA, "web")
			r := next(t, c, "1", "web: "+hostA+", "+hostB+", "+hostC)
			if r.version != s.versionFor(hostA) {
				t.Errorf("the version is %s, want %s", r.version, s.versionFor(hostA))
			}
			c.ack(r)
			s.eventually(t, "the first response is acknowledged", acked("web"))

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

func TestReconnectingClientWithTheCurrentVersionForItsZoneIsSentNothing(t *testing.T) {
	s := start(t, Options{Near: zoneaware.Zone})
	s.Update(settled(zoned("web", hostA, hostB)))
	c := openDeltaADS(t, s.conn)
	c.send(&discoveryv3.DeltaDiscoveryRequest{
		Node:                   &corev3.Node{Locality: &corev3.Locality{Region: "eu", Zone: "a"}},
		ResourceNamesSubscribe: []string{"web"}, InitialResourceVersions: map[string]string{"web": s.versionFor(hostA)},
	})
	s.eventually(t, "the initial version is recorded as acknowledged", func(c ledger.Client) bool { return len(c.Services) == 1 && c.Services[0].Acked != "" })
	s.Update(settled(zoned("web", hostB)))
	next(t, c, "1", "web: "+hostB)
}

// An operator's setting for a service takes precedence over the server's option.
func TestZonePreferenceOfAServiceOverridesTheServerDefault(t *testing.T) {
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
		t.Error("the version is unchanged after enabling zone preference, want a new version")
	}
	c.ack(zone)
	web.Near = zoneaware.Off
	s.Update(settled(web))
	if again := next(t, c, "3", "web: "+hostA+", "+hostB); again.version != r.version {
		t.Errorf("the version is %s, want %s", again.version, r.version)
	}
}

func TestRESTClientReceivesItsOwnZoneAtTheHighestPriority(t *testing.T) {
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
		t.Errorf("the priorities are %v, want 0 for us and 1 for eu", priorities)
	}
	if w := post(s.ServeRESTv3, body(version)); w.Code != http.StatusNotModified {
		t.Errorf("an unchanged service got %d %s, want 304", w.Code, w.Body)
	}
}

// go-control-plane keeps the first node for the life of a stream.
func TestStreamDoesNotKeepASecondCopyOfTheClientLocality(t *testing.T) {
	s := New(Options{Near: zoneaware.Zone})
	c, _ := s.ledger.Open(ledger.TransportADS, "peer", time.Time{})
	st := s.newStream(c, "")
	node := &corev3.Node{Locality: &corev3.Locality{Region: "eu", Zone: "a"}}
	if _, err := st.identifyNode(node); err != nil {
		t.Fatal(err)
	}
	if node.Locality != nil || st.watcher.Zone.Locality != zones[hostA] {
		t.Errorf("the node has the locality %v and the watcher %v, want it only in the watcher",
			node.GetLocality(), st.watcher.Zone)
	}
}
