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
	"github.com/rollcall-fleet/rollcall/fleet"
)

func TestLoadAssignment(t *testing.T) {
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
		t.Errorf("got %s", protojson.Format(got))
	}
	if err := got.ValidateAll(); err != nil {
		t.Errorf("Envoy's own rules: %v", err)
	}
	if err := loadAssignment("nobody", nil).ValidateAll(); err != nil {
		t.Errorf("Envoy's own rules, of an empty one: %v", err)
	}
}

func TestEqualFleetsGiveEqualBytes(t *testing.T) {
	first := mustEncodeService(t, registrytest.Varied())
	for range 50 {
		s := registrytest.Varied()
		s.Endpoints[0].Tags = map[string]string{}
		for _, k := range []string{"stage", "version"} {
			s.Endpoints[0].Tags[k] = registrytest.Varied().Endpoints[0].Tags[k]
		}
		again := mustEncodeService(t, s)
		if again.Version() != first.Version() || !bytes.Equal(again.ensureEncoded().value.Materialize(), first.ensureEncoded().value.Materialize()) {
			t.Fatal("equal endpoints, other bytes")
		}
	}
}

// Every field that is in the assignment must change its version, and must be
// seen by the comparison that saves the encoding.
func TestEveryFieldChangesTheVersion(t *testing.T) {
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
				t.Error("the version is the same")
			}
			if SameEndpoints(s.Endpoints, registrytest.Varied().Endpoints) {
				t.Error("the endpoints are taken for the same")
			}
		})
	}
	if Empty("a").Version() == Empty("b").Version() {
		t.Error("two empty services have one version")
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

func TestSiftOfUnchangedEndpointsEqualsAFullCheck(t *testing.T) {
	var some []*registry.Endpoint
	for i := range 24 {
		h := registrytest.Endpoint(fmt.Sprintf("10.0.0.%d:80", 1+i/4)) // some claim one address
		h.Served, h.Weight = i%4 != 3, uint32(i%5)                     // and some of weight 0 are bad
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
				t.Fatalf("%d are good of %d, and %v; want %d", len(good), len(s.Endpoints), bad, len(want))
			}
			before = good
		}
	})
}

func TestClientsDropTheShareOfAGroupWithoutEndpoints(t *testing.T) {
	whole, dropping := New("web", WrapEndpoints(registrytest.Varied().Endpoints), nil), New("web", WrapEndpoints(registrytest.Varied().Endpoints), nil)
	dropping.Dropped = 95_000
	if whole.Version() == dropping.Version() || whole.Equal(dropping) {
		t.Error("the same with and without")
	}
	client := zoneaware.Client{Scope: zoneaware.Zone, Locality: fleet.Locality{Region: "us", Zone: "us-a"}}
	for _, sent := range []mem.BufferSlice{dropping.GRPC(), dropping.Sotw(), dropping.ZoneView(client).Sotw()} {
		drops := forGRPC(t, dropping, sent).GetPolicy().GetDropOverloads()
		if len(drops) != 1 || drops[0].GetDropPercentage().GetNumerator() != 950_000 {
			t.Errorf("%v, want 95 %%", drops)
		}
	}
}
