package assignment

import (
	"bytes"
	"fmt"
	"slices"
	"strings"
	"testing"

	endpointv3 "github.com/envoyproxy/go-control-plane/envoy/config/endpoint/v3"
	discoveryv3 "github.com/envoyproxy/go-control-plane/envoy/service/discovery/v3"
	"google.golang.org/protobuf/proto"
	"pgregory.net/rapid"

	"github.com/rollcall-fleet/rollcall/eds/internal/override/zoneaware"
	"github.com/rollcall-fleet/rollcall/eds/internal/registry/registrytest"
)

// zoned returns n endpoints in each of the zones, which have the form "region/zone".
func zoned(n int, zones ...string) []Endpoint {
	s := registrytest.LargeService(n*len(zones), 1)
	for i, h := range s.Endpoints {
		h.Locality.Region, h.Locality.Zone, _ = strings.Cut(zones[i%len(zones)], "/")
	}
	return WrapEndpoints(s.Endpoints)
}

func inZone(region, zone string) zoneaware.Client {
	return zoneaware.Client{Scope: zoneaware.Zone, Region: region, Zone: zone}
}

// ranks returns the localities of an assignment as "region/zone priority:percent".
func ranks(cla *endpointv3.ClusterLoadAssignment) (list []string) {
	for _, l := range cla.GetEndpoints() {
		list = append(list, fmt.Sprintf("%s/%s %d:%d", l.GetLocality().GetRegion(), l.GetLocality().GetZone(), l.GetPriority(), l.GetLoadBalancingWeight().GetValue()/10_000))
	}
	return list
}

func TestZoneAwareAssignmentPrioritizesTheLocalZoneThenTheLocalRegion(t *testing.T) {
	a := New("web", zoned(10, "eu/a", "eu/b", "us/a"), nil)
	v := a.ZoneView(inZone("eu", "b"))
	var cla endpointv3.ClusterLoadAssignment
	if err := proto.Unmarshal(v.ensureEncoded().value.Materialize(), &cla); err != nil {
		t.Fatal(err)
	}
	if got := ranks(&cla); !slices.Equal(got, []string{"eu/a 1:100", "eu/b 0:100", "us/a 2:100"}) {
		t.Errorf("zone b receives %s, want the priority order eu/b, eu/a, us/a", got)
	}
	if got := ranks(decodeForGRPC(t, v, v.GRPC())); !slices.Equal(got, []string{"eu/a 1:100", "eu/b 0:100", "us/a 2:100"}) {
		t.Errorf("a gRPC client in zone b receives %s, want the priority order eu/b, eu/a, us/a", got)
	}
	if err := v.Check(); err != nil {
		t.Error(err)
	}
	if a.Version() == v.Version() || v.Version() == a.ZoneView(inZone("eu", "a")).Version() {
		t.Error("two zones have the same version, want different versions")
	}
	if again := New("web", zoned(10, "eu/a", "eu/b", "us/a"), nil).ZoneView(inZone("eu", "b")); again.Version() != v.Version() {
		t.Error("two servers compute different versions for the same zone, want the same version")
	}
}

func TestEndpointUnreachableFromAZoneGetsTheLowestPriorityInThatZone(t *testing.T) {
	made := func(unreached ...Unreached) *Assignment {
		a := New("web", zoned(10, "eu/a", "eu/b"), nil)
		a.Unreached = unreached
		return a
	}
	plain, here := made(), inZone("eu", "a")
	a := made(Unreached{plain.Endpoints[0].Addr, here.Locality})
	v := a.ZoneView(here)
	var cla endpointv3.ClusterLoadAssignment
	if err := proto.Unmarshal(v.ensureEncoded().value.Materialize(), &cla); err != nil {
		t.Fatal(err)
	}
	want := []string{"eu/a 0:100", "eu/a 2:100", "eu/b 1:100"}
	if got := ranks(&cla); !slices.Equal(got, want) || len(cla.GetEndpoints()[1].GetLbEndpoints()) != 1 {
		t.Errorf("the zone receives %s, want only the unreachable endpoint at priority 2", got)
	}
	grpc := decodeForGRPC(t, v, v.GRPC())
	if got := ranks(grpc); !slices.Equal(got, want) || grpc.GetEndpoints()[0].GetLocality().GetSubZone() == grpc.GetEndpoints()[1].GetLocality().GetSubZone() {
		t.Errorf("a gRPC client in the zone receives %s, want a separate sub-zone at priority 2", got)
	}
	if a.Equal(plain) {
		t.Error("the assignments with and without an unreachable endpoint compare equal")
	}
	for name, c := range map[string]zoneaware.Client{"in another zone": inZone("eu", "b"), "without a zone": inZone("", ""), "without zone preference": {Scope: zoneaware.Off, Locality: here.Locality}} {
		if a.ZoneView(c).Version() != plain.ZoneView(c).Version() {
			t.Errorf("clients %s receive a new version, want them unaffected", name)
		}
	}
}

func TestOverprovisioningFactorRisesWhileEndpointsAreBeingRemoved(t *testing.T) {
	endpoints := zoned(4, "eu/a", "eu/b")
	factor := func() uint32 {
		v := New("web", endpoints, nil).ZoneView(inZone("eu", "a"))
		var cla endpointv3.ClusterLoadAssignment
		if err := proto.Unmarshal(v.ensureEncoded().value.Materialize(), &cla); err != nil || len(cla.GetEndpoints()) != 2 {
			t.Fatalf("decoding returned the error %v and %v, want two localities", err, &cla)
		}
		if b, err := deterministic.Marshal(&cla); err != nil || !bytes.Equal(b, v.ensureEncoded().value.Materialize()) {
			t.Errorf("the encoding differs from protobuf's own (marshal error: %v)", err)
		}
		return cla.GetPolicy().GetOverprovisioningFactor().GetValue()
	}
	if got := factor(); got != 0 {
		t.Errorf("without leaving endpoints the factor is %d, want it unset", got)
	}
	endpoints[0].Leaving, endpoints[2].Leaving = true, true
	if got := factor(); got != 280 {
		t.Errorf("while half of a zone leaves the factor is %d, want 280", got)
	}
}

func TestClientGetsTheDefaultAssignmentWhenZoneAwareRoutingDoesNotApply(t *testing.T) {
	a := New("web", zoned(10, "eu/a", "eu/b"), nil)
	off := inZone("eu", "a")
	off.Scope = zoneaware.Off
	for _, c := range []zoneaware.Client{{}, off, {Scope: zoneaware.Zone}, inZone("asia", "a"), inZone("eu", "c")} {
		if a.ZoneView(c) != a {
			t.Errorf("client %v receives a zone view, want the default assignment", c)
		}
	}
}

// A service with 10,000 endpoints takes 2 MB, so a zone view must add only a few headers to the shared bytes.
func TestPerZoneAssignmentsShareOneCopyOfTheEncodedEndpoints(t *testing.T) {
	a := New("web", zoned(1_000, "eu/a", "eu/b"), nil)
	v := a.ZoneView(inZone("eu", "a"))
	if v != a.ZoneView(inZone("eu", "a")) {
		t.Error("two clients in one zone got separate views, want one shared view")
	}
	own := 0
	for _, b := range v.Delta() {
		shared := slices.ContainsFunc(a.encoding.localities, func(l *locality) bool { return &l.endpoints[0] == &b.ReadOnlyData()[0] })
		if !shared {
			own += b.Len()
		}
	}
	if own > 500 || v.Delta().Len() < 100_000 {
		t.Errorf("%d of the view's %d bytes are not shared, want at most 500 of at least 100,000", own, v.Delta().Len())
	}
}

// A zone view has the same endpoints over every protocol, and no gap in its priorities, which gRPC clients reject.
func TestPerZoneAssignmentsDifferOnlyInPrioritiesAndWeights(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		a := New("web", drawEndpoints(t), nil)
		c := zoneaware.Client{Scope: rapid.SampledFrom([]zoneaware.Scope{zoneaware.Zone, zoneaware.Region}).Draw(t, "scope"), Region: "r1", Zone: "z"}
		v := a.ZoneView(c)
		var plain, seen endpointv3.ClusterLoadAssignment
		var delta discoveryv3.DeltaDiscoveryResponse
		var sotw discoveryv3.DiscoveryResponse
		for b, m := range map[*[]byte]proto.Message{
			new(a.ensureEncoded().value.Materialize()): &plain, new(v.ensureEncoded().value.Materialize()): &seen,
			new(v.Delta().Materialize()): &delta, new(v.Sotw().Materialize()): &sotw,
		} {
			if err := proto.Unmarshal(*b, m); err != nil {
				t.Fatal(err)
			}
		}
		resource := delta.GetResources()[0]
		if resource.GetVersion() != v.Version() || resource.GetName() != "web" || !proto.Equal(resource.GetResource(), sotw.GetResources()[0]) {
			t.Fatalf("delta has %v and state of the world has %v, want the same resource with the view's name and version",
				resource, sotw.GetResources())
		}
		if !bytes.Equal(resource.GetResource().GetValue(), v.ensureEncoded().value.Materialize()) {
			t.Fatal("the delta resource differs from the view's encoding")
		}
		priorities := make(map[uint32]bool)
		for _, l := range decodeForGRPC(t, v, v.GRPC()).GetEndpoints() {
			priorities[l.GetPriority()] = true
		}
		for p := range len(priorities) {
			if !priorities[uint32(p)] {
				t.Fatalf("gRPC clients receive the priorities %v, want no gap", priorities)
			}
		}
		for _, cla := range []*endpointv3.ClusterLoadAssignment{&plain, &seen} {
			cla.Policy = nil
			for _, l := range cla.GetEndpoints() {
				l.Priority, l.LoadBalancingWeight = 0, nil
			}
		}
		if !proto.Equal(&plain, &seen) {
			t.Fatalf("the endpoints are %v, want %v", &seen, &plain)
		}
	})
}
