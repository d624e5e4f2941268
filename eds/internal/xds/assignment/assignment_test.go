package assignment

import (
	"bytes"
	"errors"
	"fmt"
	"slices"
	"testing"

	endpointv3 "github.com/envoyproxy/go-control-plane/envoy/config/endpoint/v3"
	"github.com/google/uuid"
	"google.golang.org/grpc/mem"
	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"
	"pgregory.net/rapid"

	"github.com/rollcall-fleet/rollcall/eds/internal/override/zoneaware"
	"github.com/rollcall-fleet/rollcall/eds/internal/registry"
	"github.com/rollcall-fleet/rollcall/eds/internal/registry/registrytest"
)

func TestAssignmentGroupsEndpointsByLocalityAndPassesEnvoyValidation(t *testing.T) {
	want := `{"cluster_name":"web","endpoints":[
	 {"locality":{},"load_balancing_weight":1,"lb_endpoints":[
	  {"endpoint":{"address":{"socket_address":{"address":"2001:db8::1","port_value":8080}}},"health_status":"HEALTHY","load_balancing_weight":1,
	   "metadata":{"filter_metadata":{"envoy.lb":{"canary":false}}}}]},
	 {"locality":{"region":"us","zone":"us-a"},"load_balancing_weight":1,"lb_endpoints":[
	  {"endpoint":{"address":{"socket_address":{"address":"10.0.0.2","port_value":80}}},"health_status":"HEALTHY","load_balancing_weight":1,
	   "metadata":{"filter_metadata":{"envoy.lb":{"canary":false},"rollcall":{"id":"00000000-0000-4000-8000-000000000001"}}}}]},
	 {"locality":{"region":"us","zone":"us-b"},"load_balancing_weight":51,"lb_endpoints":[
	  {"endpoint":{"address":{"socket_address":{"address":"10.0.0.1","port_value":80}}},"health_status":"HEALTHY","load_balancing_weight":50,
	   "metadata":{"filter_metadata":{"envoy.lb":{"canary":true,"stage":"prod","version":"2"},"rollcall":{"id":"00000000-0000-4000-8000-000000000001"}}}},
	  {"endpoint":{"address":{"socket_address":{"address":"10.0.0.3","port_value":80}}},"health_status":"HEALTHY","load_balancing_weight":1,
	   "metadata":{"filter_metadata":{"envoy.lb":{"canary":false},"rollcall":{"id":"00000000-0000-4000-8000-000000000001"}}}}]}]}`
	var expected endpointv3.ClusterLoadAssignment
	if err := protojson.Unmarshal([]byte(want), &expected); err != nil {
		t.Fatal(err)
	}
	got := loadAssignment("web", WrapEndpoints(registrytest.Varied().Endpoints))
	if !proto.Equal(got, &expected) {
		t.Errorf("the assignment differs from the expected JSON: got %s", protojson.Format(got))
	}
	if err := got.ValidateAll(); err != nil {
		t.Errorf("the assignment fails Envoy's validation: %v", err)
	}
	if err := loadAssignment("nobody", nil).ValidateAll(); err != nil {
		t.Errorf("an empty assignment fails Envoy's validation: %v", err)
	}
}

func TestEqualEndpointsEncodeToTheSameBytesAndVersion(t *testing.T) {
	first := mustEncodeService(t, registrytest.Varied())
	for range 50 {
		s := registrytest.Varied()
		s.Endpoints[0].Tags = map[string]string{}
		for _, k := range []string{"stage", "version"} {
			s.Endpoints[0].Tags[k] = registrytest.Varied().Endpoints[0].Tags[k]
		}
		again := mustEncodeService(t, s)
		if again.Version() != first.Version() || !bytes.Equal(again.ensureEncoded().value.Materialize(), first.ensureEncoded().value.Materialize()) {
			t.Fatal("equal endpoints produced different bytes or versions")
		}
	}
}

// Every field in the assignment must change its version. SameEndpoints must also detect the change, because its result
// decides whether the assignment is encoded again.
func TestEveryEncodedEndpointFieldChangesTheVersion(t *testing.T) {
	changes := map[string]func(*registry.Endpoint){
		"address":  func(h *registry.Endpoint) { h.Addr = registrytest.Endpoint("10.9.9.9:80").Addr },
		"port":     func(h *registry.Endpoint) { h.Addr = registrytest.Endpoint("10.0.0.1:81").Addr },
		"weight":   func(h *registry.Endpoint) { h.Weight++ },
		"region":   func(h *registry.Endpoint) { h.Locality.Region = "eu" },
		"zone":     func(h *registry.Endpoint) { h.Locality.Zone = "us-c" },
		"canary":   func(h *registry.Endpoint) { h.Canary = !h.Canary },
		"tag":      func(h *registry.Endpoint) { h.Tags = map[string]string{"version": "3", "stage": "prod"} },
		"no tags":  func(h *registry.Endpoint) { h.Tags = nil },
		"id":       func(h *registry.Endpoint) { h.ID = uuid.MustParse("00000000-0000-4000-8000-000000000002") },
		"id: none": func(h *registry.Endpoint) { h.ID = uuid.Nil },
	}
	before := mustEncodeService(t, registrytest.Varied())
	for name, edit := range changes {
		t.Run(name, func(t *testing.T) {
			s := registrytest.Varied()
			edit(s.Endpoints[0])
			if mustEncodeService(t, s).Version() == before.Version() {
				t.Error("the version is unchanged, want a new version")
			}
			if SameEndpoints(s.Endpoints, registrytest.Varied().Endpoints) {
				t.Error("SameEndpoints returned true, want false")
			}
		})
	}
	if Empty("a").Version() == Empty("b").Version() {
		t.Error("two empty services have the same version, want different versions")
	}
}

func mustEncodeService(t *testing.T, s registry.Service) *Assignment {
	t.Helper()
	endpoints, bad := ValidEndpoints(s, nil)
	a := New(s.Name, WrapEndpoints(endpoints), nil)
	if err := errors.Join(bad, a.Encode()); err != nil {
		t.Fatal(err)
	}
	return a
}

func TestIncrementalEndpointValidationMatchesFullValidation(t *testing.T) {
	var some []*registry.Endpoint
	for i := range 24 {
		h := registrytest.Endpoint(fmt.Sprintf("10.0.0.%d:80", 1+i/4)) // Several endpoints share an address.
		h.Served, h.Weight = i%4 != 3, uint32(i%5)                     // A weight of 0 is invalid.
		some = append(some, h)
	}
	rapid.Check(t, func(t *rapid.T) {
		var before []*registry.Endpoint
		for range rapid.IntRange(1, 5).Draw(t, "snapshots") {
			s := registry.Service{Name: "web"}
			for _, h := range some {
				switch rapid.IntRange(0, 3).Draw(t, "host") {
				case 0:
				case 1:
					s.Endpoints = append(s.Endpoints, new(*h))
				default:
					s.Endpoints = append(s.Endpoints, h)
				}
			}
			want := slices.DeleteFunc(s.Served(), func(h *registry.Endpoint) bool { return h.Check() != nil })
			good, bad := ValidEndpoints(s, before)
			if !slices.Equal(good, want) || (bad != nil) != (len(want) < len(s.Served())) {
				t.Fatalf("%d of %d endpoints are valid, with the error %v, want %d",
					len(good), len(s.Endpoints), bad, len(want))
			}
			before = good
		}
	})
}

func TestDropPercentageIsSentInTheDropOverloadsField(t *testing.T) {
	whole, dropping := New("web", WrapEndpoints(registrytest.Varied().Endpoints), nil), New("web", WrapEndpoints(registrytest.Varied().Endpoints), nil)
	dropping.Dropped = 95_000
	if whole.Version() == dropping.Version() || whole.Equal(dropping) {
		t.Error("the assignments with and without a dropped share compare equal or have the same version")
	}
	client := zoneaware.Client{Scope: zoneaware.Zone, Region: "us", Zone: "us-a"}
	for _, sent := range []mem.BufferSlice{dropping.GRPC(), dropping.Sotw(), dropping.ZoneView(client).Sotw()} {
		drops := decodeForGRPC(t, dropping, sent).GetPolicy().GetDropOverloads()
		if len(drops) != 1 || drops[0].GetDropPercentage().GetNumerator() != 950_000 {
			t.Errorf("drop_overloads is %v, want 95%%", drops)
		}
	}
}
