package assignment

import (
	"fmt"
	"math"
	"slices"
	"strings"
	"testing"

	corev3 "github.com/envoyproxy/go-control-plane/envoy/config/core/v3"
	endpointv3 "github.com/envoyproxy/go-control-plane/envoy/config/endpoint/v3"
	discoveryv3 "github.com/envoyproxy/go-control-plane/envoy/service/discovery/v3"
	"google.golang.org/grpc/mem"
	"google.golang.org/protobuf/proto"
	"pgregory.net/rapid"

	"github.com/rollcall-fleet/rollcall/eds/internal/registry"
	"github.com/rollcall-fleet/rollcall/eds/internal/registry/registrytest"
	"github.com/rollcall-fleet/rollcall/fleet"
)

// decodeForGRPC decodes what gRPC clients receive.
func decodeForGRPC(t interface {
	Helper()
	Fatalf(format string, args ...any)
}, a *Assignment, resource mem.BufferSlice) *endpointv3.ClusterLoadAssignment {
	t.Helper()
	var resp discoveryv3.DiscoveryResponse
	cla := new(endpointv3.ClusterLoadAssignment)
	if err := proto.Unmarshal(resource.Materialize(), &resp); err != nil || len(resp.GetResources()) != 1 {
		t.Fatalf("decoding returned the error %v and %v, want exactly the service's assignment", err, &resp)
	}
	if err := resp.GetResources()[0].UnmarshalTo(cla); err != nil || cla.GetClusterName() != a.Name {
		t.Fatalf("decoding returned the error %v and %v, want exactly the service's assignment", err, cla)
	}
	return cla
}

// localities returns what gRPC clients receive, as "region/zone/sub-zone weight: ports".
func localities(t *testing.T, a *Assignment, resource mem.BufferSlice) (list []string) {
	t.Helper()
	for _, l := range decodeForGRPC(t, a, resource).GetEndpoints() {
		if l.GetLocality() == nil {
			t.Error("a group of endpoints has a nil locality, want it set")
		}
		var ports []string
		for _, e := range l.GetLbEndpoints() {
			ports = append(ports, fmt.Sprint(e.GetEndpoint().GetAddress().GetSocketAddress().GetPortValue()))
		}
		where := l.GetLocality()
		list = append(list, fmt.Sprintf("%s/%s/%s %d: %s", where.GetRegion(), where.GetZone(), where.GetSubZone(), l.GetLoadBalancingWeight().GetValue(), strings.Join(ports, " ")))
	}
	return list
}

func TestGRPCClientsReceiveOneLocalityPerDistinctEndpointWeight(t *testing.T) {
	s := registrytest.Service("web", "10.0.0.1:1", "10.0.0.1:2", "10.0.0.1:3", "10.0.0.1:4", "10.0.0.1:5")
	s.Endpoints[2].Weight = 8
	s.Endpoints[3].Locality = fleet.Locality{Region: "eu", Zone: "a"}
	endpoints := WrapEndpoints(s.Endpoints)
	endpoints[4].Leaving = true
	a := New("web", endpoints, nil)
	got := localities(t, a, a.GRPC())
	want := []string{"//weight-1 2: 1 2", "//weight-2 8: 3", "eu/a/weight-1 1: 4"}
	if !slices.Equal(got, want) {
		t.Errorf("the localities are %q, want %q", got, want)
	}
}

func TestRestingEndpointIsDegradedOnlyForEnvoys(t *testing.T) {
	s := registrytest.Service("web", "10.0.0.1:1", "10.0.0.1:2", "10.0.0.1:3")
	s.Endpoints[0].Rest = registry.Rest{Cause: registry.RequestsHang}
	s.Endpoints[1].Rest = registry.Rest{Cause: registry.RequestsHang, IsOnTrial: true}
	a := New("web", WrapEndpoints(s.Endpoints), nil)
	healthOf := func(cla *endpointv3.ClusterLoadAssignment) (health []string) {
		for _, l := range cla.GetEndpoints() {
			for _, e := range l.GetLbEndpoints() {
				health = append(health, e.GetHealthStatus().String())
			}
		}
		return health
	}
	forEnvoy := decodeForGRPC(t, a, a.Sotw()) // Both kinds of client get the same type of response.
	if got := healthOf(forEnvoy); !slices.Equal(got, []string{"DEGRADED", "HEALTHY", "HEALTHY"}) {
		t.Errorf("Envoys get %q", got)
	}
	// Envoy sends degraded endpoints whatever the healthy half, multiplied by this percentage, leaves over.
	if factor := forEnvoy.GetPolicy().GetOverprovisioningFactor().GetValue(); factor < 200 {
		t.Errorf("the overprovisioning factor is %d", factor)
	}
	if got := healthOf(decodeForGRPC(t, a, a.GRPC())); !slices.Equal(got, []string{"HEALTHY", "HEALTHY", "HEALTHY"}) {
		t.Errorf("gRPC clients get %q", got)
	}
}

// grpc-go reconnects to the endpoints of a locality whose name has changed.
func TestWeightChangeDoesNotMoveOtherEndpointsBetweenLocalitiesForGRPCClients(t *testing.T) {
	names := func(weights ...uint32) (list []string) { // The result has the sub-zone of each endpoint.
		s := registry.Service{Name: "web"}
		for i, w := range weights {
			e := registrytest.Endpoint(fmt.Sprintf("10.0.0.1:%d", i+1))
			e.Weight = w
			s.Endpoints = append(s.Endpoints, e)
		}
		a := New("web", WrapEndpoints(s.Endpoints), nil)
		list = make([]string, len(weights))
		for _, l := range decodeForGRPC(t, a, a.GRPC()).GetEndpoints() {
			for _, e := range l.GetLbEndpoints() {
				list[e.GetEndpoint().GetAddress().GetSocketAddress().GetPortValue()-1] = l.GetLocality().GetSubZone()
			}
		}
		return list
	}
	for _, c := range []struct {
		what          string
		before, after []uint32
		others        int // Number of endpoints that may change locality.
	}{
		{what: "all weights are scaled", before: []uint32{1, 1, 8}, after: []uint32{10, 10, 80}},
		{what: "all weights are scaled and rounded", before: []uint32{100, 100, 250}, after: []uint32{33, 33, 83}},
		{what: "the highest weight decreases", before: []uint32{1, 1, 8}, after: []uint32{1, 1, 4}},
		{what: "one weight increases", before: []uint32{1, 1, 1}, after: []uint32{1, 1, 8}, others: 1},
		{what: "one weight decreases", before: []uint32{8, 8, 8}, after: []uint32{8, 8, 1}, others: 1},
		{what: "an endpoint with a low weight joins", before: []uint32{8, 8, 8}, after: []uint32{8, 8, 8, 1}},
		{what: "most endpoints leave", before: []uint32{8, 8, 8, 16, 16, 16}, after: []uint32{8, 8}},
		{what: "one endpoint of each weight remains", before: []uint32{1, 8, 1}, after: []uint32{1, 8}},
	} {
		before, after, renamed := names(c.before...), names(c.after...), 0
		for i := range min(len(before), len(after)) {
			if before[i] != after[i] {
				renamed++
			}
		}
		if renamed > c.others {
			t.Errorf("%s: %d endpoints changed locality, from %q to %q, want fewer", c.what, renamed, before, after)
		}
	}
}

func TestGRPCJavaReceivesAPlaceholderEndpointWhenNoEndpointIsHealthy(t *testing.T) {
	leaving := WrapEndpoints(registrytest.Service("web", "10.0.0.1:1").Endpoints)
	leaving[0].Leaving = true
	for _, a := range []*Assignment{Empty("web"), New("web", leaving, nil)} {
		if got := localities(t, a, a.GRPC()); len(got) > 0 {
			t.Errorf("other clients receive %q, want nothing", got)
		}
		if got := localities(t, a, a.GRPCJava()); !slices.Equal(got, []string{"//no-endpoints 1: 0"}) {
			t.Errorf("grpc-java receives %q, want only the placeholder with port 0", got)
		}
	}
	some := New("web", WrapEndpoints(registrytest.Service("web", "10.0.0.1:1").Endpoints), nil)
	if !slices.Equal(localities(t, some, some.GRPCJava()), localities(t, some, some.GRPC())) {
		t.Error("grpc-java and other gRPC clients receive different localities for a service with endpoints")
	}
}

// These checks cover the assignments that real gRPC clients were seen to reject or misinterpret.
func TestRandomEndpointsAlwaysProduceAssignmentsThatGRPCClientsAccept(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		s := registry.Service{Name: "web"}
		for range rapid.IntRange(0, 40).Draw(t, "endpoints") {
			e := registrytest.Endpoint(fmt.Sprintf("10.0.0.%d:%d", rapid.IntRange(1, 4).Draw(t, "ip"), rapid.IntRange(1, 4).Draw(t, "port")))
			e.Weight = rapid.Uint32Range(0, math.MaxUint16).Draw(t, "weight")
			e.Locality = fleet.Locality{Region: rapid.SampledFrom([]string{"", "eu"}).Draw(t, "region"), Zone: rapid.SampledFrom([]string{"", "a", "b"}).Draw(t, "zone")}
			s.Endpoints = append(s.Endpoints, e)
		}
		slices.SortStableFunc(s.Endpoints, func(a, b *registry.Endpoint) int { return a.Addr.Compare(b.Addr) })
		valid, _ := ValidEndpoints(s, nil)
		endpoints := WrapEndpoints(valid)
		for i := range endpoints {
			endpoints[i].Leaving = rapid.Bool().Draw(t, "leaving")
			if rapid.Bool().Draw(t, "heavy") { // This simulates the total weight of thousands of endpoints.
				endpoints[i].Weight = math.MaxUint32
			}
		}
		var (
			total     uint64
			places    = make(map[string]bool)
			addresses = make(map[string]bool)
			a         = New("web", endpoints, nil)
		)
		for _, l := range decodeForGRPC(t, a, a.GRPCJava()).GetEndpoints() {
			place, weight := fmt.Sprint(l.GetLocality()), l.GetLoadBalancingWeight().GetValue()
			if l.GetLocality() == nil || places[place] || weight == 0 || l.GetPriority() != 0 || len(l.GetLbEndpoints()) == 0 {
				t.Fatalf("got locality %v, want it unique, with a weight and endpoints, at priority 0", l)
			}
			places[place] = true
			total += uint64(weight)
			for _, e := range l.GetLbEndpoints() {
				address := fmt.Sprint(e.GetEndpoint().GetAddress())
				if addresses[address] || e.GetHealthStatus() > corev3.HealthStatus_HEALTHY {
					t.Fatalf("endpoint %v: want each address once, and healthy", e)
				}
				addresses[address] = true
			}
		}
		if total > math.MaxInt32 || len(places) == 0 {
			t.Fatalf("%d localities have the total weight %d, want at least one locality and at most MaxInt32",
				len(places), total)
		}
	})
}

func TestGRPCWeightsAreScaledSoThatTheirSumFitsInAnInt32(t *testing.T) {
	const total = 100_000 * math.MaxUint16
	if a, b := scaleWeight(total/2, total), scaleWeight(1, total); a > math.MaxInt32/2 || a < math.MaxInt32/5 || b != 1 {
		t.Errorf("half of the total scales to %d and weight 1 to %d, want 20%% to 50%% of MaxInt32, and 1", a, b)
	}
	if n := scaleWeight(8, 10); n != 8 {
		t.Errorf("weight 8 of 10 scales to %d, want 8", n)
	}
}
