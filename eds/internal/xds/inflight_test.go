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

// Envoy's reports lack the requests of a cluster that another one has replaced.
func TestReportCountsOnlyForEndpointsThatCameAfterTheClientsCluster(t *testing.T) {
	s := serve(t, newServer(Options{}, resources.DefaultDepartureTimeout))
	program := &fleet.Member{
		ID: uuid.UUID{7}, Role: fleet.RoleUpstream, Service: "shop", Liveness: fleet.Alive,
		Endpoint: fleet.Endpoint{Health: fleet.Draining}, Probe: fleet.Probe{OnBehalf: true},
	}
	both := service("shop", hostA, hostB)
	both.Endpoints[1].ID = program.ID
	s.Update(settled(both))
	c := deltaRouter{openDeltaADS(t, s.conn)}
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
	drained.Members = []*fleet.Member{program}
	s.Update(drained)
	stream, _ := reporter(t, s, node)
	for range 2 { // the first may have been made before
		must(t, stream.Send(&loadstatsv3.LoadStatsRequest{ClusterStats: []*endpointv3.ClusterStats{loadOf("shop", "shop")}}))
	}
	s.reports(t, "shop", func(l loadstats.Loads) bool { return l.Clients == 1 })
	unsure := func(served time.Time) bool {
		return len(s.UnconfirmedMachines(loadstats.DrainingEndpoint{Service: "shop", Addr: netip.MustParseAddrPort(hostB), ServedSince: served, QuietSince: after})) > 0
	}
	if !unsure(before) || unsure(after.Add(clusterWarmupTime)) {
		t.Errorf("a report without requests counts for an endpoint that came before the cluster: %v; after it: %v", !unsure(before), !unsure(after.Add(clusterWarmupTime)))
	}
	s.StopLingering(loadstats.DrainingEndpoint{Service: "shop", Addr: netip.MustParseAddrPort(hostB)})
	if !unsure(after.Add(clusterWarmupTime)) {
		t.Error("a report counts for an endpoint that the client no longer has")
	}
}

// A file of clusters may add one and update another at the same time: Envoy then sends one request, with both names.
func TestClusterFromElsewhereMayHaveChangedWhereAnotherIsNew(t *testing.T) {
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
		t.Errorf("the clients are %+v, want one that may have another cluster since %v", users, before)
	}
}

func TestEnvoyThatReportsNewRequestsAloneIsKnownByItsVersion(t *testing.T) {
	for want, minor := range map[loadstats.CountingMode]uint32{loadstats.ByActiveEndpoint: 36, loadstats.ByEndpoint: 37} {
		if got := countingIn(t, 1, minor); got != want {
			t.Errorf("Envoy 1.%d counts as %v, want %v", minor, got, want)
		}
	}
	if got := countingIn(t, 0, 0); got != loadstats.ByEndpoint {
		t.Errorf("a client without a version counts as %v", got)
	}
}

// countingIn is how a client of this version counts.
func countingIn(t *testing.T, major, minor uint32) loadstats.CountingMode {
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
