package xds

import (
	"net/netip"
	"testing"
	"time"

	corev3 "github.com/envoyproxy/go-control-plane/envoy/config/core/v3"
	endpointv3 "github.com/envoyproxy/go-control-plane/envoy/config/endpoint/v3"
	loadstatsv3 "github.com/envoyproxy/go-control-plane/envoy/service/load_stats/v3"
	typev3 "github.com/envoyproxy/go-control-plane/envoy/type/v3"
	"github.com/google/uuid"
	"google.golang.org/protobuf/proto"

	"github.com/rollcall-fleet/rollcall/eds/internal/loadstats"
	"github.com/rollcall-fleet/rollcall/eds/internal/xds/resources"
	"github.com/rollcall-fleet/rollcall/eds/internal/xds/routing"
	"github.com/rollcall-fleet/rollcall/fleet"
)

// Envoy's load reports omit the requests of a cluster that has been replaced.
func TestLoadReportsCannotProveAnEndpointIsIdleAfterItsClusterIsReplaced(t *testing.T) {
	s := serve(t, newServer(Options{}, resources.DefaultDepartureTimeout))
	app := &fleet.Member{
		ID: uuid.UUID{7}, Role: fleet.RoleUpstream, Service: "shop", Liveness: fleet.Alive,
		Endpoint: fleet.Endpoint{Health: fleet.Draining}, Probe: fleet.Probe{OnBehalf: true},
	}
	both := service("shop", hostA, hostB)
	both.Endpoints[1].ID = app.ID
	s.Update(settled(both))
	c := deltaConfigClient{openDeltaADS(t, s.conn)}
	c.ask(routing.ClusterURL)
	c.answer(expectResponse(t, c, routing.ClusterURL, "shop"), "")
	c.subscribe("shop")
	c.ack(next(t, c, "2", "shop: "+hostA+", "+hostB))
	s.eventually(t, "acknowledged", acked("shop"))

	before := time.Now()
	both.Policy = "random"
	s.Update(settled(both))
	c.answer(expectResponse(t, c, routing.ClusterURL, "shop"), "")
	after := time.Now()

	one := service("shop", hostA)
	one.Policy = "random"
	drained := settled(one)
	drained.Members = []*fleet.Member{app}
	s.Update(drained)
	stream, _ := openLoadStream(t, s, node)
	for range 2 { // The first report may predate the drain.
		must(t, stream.Send(&loadstatsv3.LoadStatsRequest{ClusterStats: []*endpointv3.ClusterStats{loadOf("shop", "shop")}}))
	}
	s.awaitLoad(t, "shop", func(l loadstats.Loads) bool { return l.Clients == 1 })
	isUnconfirmed := func(served time.Time) bool {
		return len(s.UnconfirmedMachines(loadstats.DrainingEndpoint{Service: "shop", Addr: netip.MustParseAddrPort(hostB), ServedSince: served, QuietSince: after})) > 0
	}
	if !isUnconfirmed(before) || isUnconfirmed(after.Add(clusterWarmupTime)) {
		t.Errorf("confirmed idle: %v for an endpoint older than the cluster, %v for a newer one, want false and true",
			!isUnconfirmed(before), !isUnconfirmed(after.Add(clusterWarmupTime)))
	}
	s.StopLingering(loadstats.DrainingEndpoint{Service: "shop", Addr: netip.MustParseAddrPort(hostB)})
	if !isUnconfirmed(after.Add(clusterWarmupTime)) {
		t.Error("an endpoint that the client no longer has is confirmed idle, want it unconfirmed")
	}
}

// A CDS file may add one cluster and update another at the same time. Envoy then sends one request with both names.
func TestNewEDSSubscriptionMarksExistingClustersAsPossiblyReplaced(t *testing.T) {
	s := start(t, Options{})
	s.Update(settled(service("web", hostA)))
	c := openADS(t, s.conn)
	c.subscribe("web")
	c.ack(next(t, c, "1", "web: "+hostA))
	s.eventually(t, "acknowledged", acked("web"))
	before := time.Now()
	c.subscribe("other", "web")
	next(t, c, "2", "other:", "web: "+hostA)
	if users := s.ledger.ListSubscribers("web"); len(users) != 1 || !users[0].Since.After(before) {
		t.Errorf("the subscribers are %+v, want one whose cluster may have changed after %v", users, before)
	}
}

func TestOldEnvoysAreAssumedToReportLoadOnlyForEndpointsWithNewRequests(t *testing.T) {
	for want, minor := range map[loadstats.CountingMode]uint32{loadstats.ByActiveEndpoint: 36, loadstats.ByEndpoint: 37} {
		if got := countingModeForVersion(t, 1, minor); got != want {
			t.Errorf("Envoy 1.%d has the counting mode %v, want %v", minor, got, want)
		}
	}
	if got := countingModeForVersion(t, 0, 0); got != loadstats.ByEndpoint {
		t.Errorf("a client without a version has the counting mode %v, want ByEndpoint", got)
	}
}

// countingModeForVersion returns the counting mode of an Envoy with the given version.
func countingModeForVersion(t *testing.T, major, minor uint32) loadstats.CountingMode {
	t.Helper()
	n := &corev3.Node{Id: "envoy-1", UserAgentName: "envoy"}
	if major > 0 {
		n.UserAgentVersionType = &corev3.Node_UserAgentBuildVersion{UserAgentBuildVersion: &corev3.BuildVersion{Version: &typev3.SemanticVersion{MajorNumber: major, MinorNumber: minor, Patch: 9}}}
	}
	b, err := proto.Marshal(&loadstatsv3.LoadStatsRequest{Node: n})
	must(t, err)
	var r loadReport
	must(t, r.read(b))
	return r.counting
}
