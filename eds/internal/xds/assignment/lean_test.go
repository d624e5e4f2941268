package assignment

import (
	"bytes"
	"maps"
	"slices"
	"testing"

	endpointv3 "github.com/envoyproxy/go-control-plane/envoy/config/endpoint/v3"
	discoveryv3 "github.com/envoyproxy/go-control-plane/envoy/service/discovery/v3"
	"google.golang.org/protobuf/proto"
	"pgregory.net/rapid"

	"github.com/rollcall-fleet/rollcall/eds/internal/override/zoneaware"
	"github.com/rollcall-fleet/rollcall/eds/internal/registry/registrytest"
)

// read decodes what a client receives.
func read(t interface {
	Helper()
	Fatal(args ...any)
}, a *Assignment) *endpointv3.ClusterLoadAssignment {
	t.Helper()
	var delta discoveryv3.DeltaDiscoveryResponse
	var cla endpointv3.ClusterLoadAssignment
	if err := proto.Unmarshal(a.Delta().Materialize(), &delta); err != nil {
		t.Fatal(err)
	}
	if err := delta.GetResources()[0].GetResource().UnmarshalTo(&cla); err != nil {
		t.Fatal(err)
	}
	if v := delta.GetResources()[0].GetVersion(); v != a.Version() {
		t.Fatal("the response has version", v, "but the assignment has", a.Version())
	}
	return &cla
}

func TestMetadataFilterKeepsOnlyRequestedKeysAndTheCanaryFlag(t *testing.T) {
	service := registrytest.Varied() // The first endpoint is a canary with the tags stage and version.
	keys := KeysOf([][]string{{"canary", "az"}})
	for name, tt := range map[string]struct {
		uses []string
		want map[string]map[string]any
	}{
		"none":              {nil, map[string]map[string]any{"envoy.lb": {"canary": true}}},
		"a tag":             {[]string{"version"}, map[string]map[string]any{"envoy.lb": {"canary": true, "version": "2"}}},
		"a part of a name":  {[]string{"versio", "tage"}, map[string]map[string]any{"envoy.lb": {"canary": true}}},
		"the id":            {[]string{"id"}, map[string]map[string]any{"envoy.lb": {"canary": true}, "rollcall": {"id": service.Endpoints[0].ID.String()}}},
		"subset key fields": {[]string{"canary", "az"}, map[string]map[string]any{"envoy.lb": {"canary": true, "x-rollcall-tag-canary": "true", "az": "us-b"}}},
	} {
		a := New("web", WrapEndpoints(service.Endpoints), nil)
		a.Keys = keys
		cla := read(t, a.Lean(NewMetadataFilter(tt.uses)))
		got := make(map[string]map[string]any)
		for filter, data := range cla.GetEndpoints()[2].GetLbEndpoints()[0].GetMetadata().GetFilterMetadata() {
			got[filter] = data.AsMap()
		}
		if !maps.EqualFunc(got, tt.want, func(a, b map[string]any) bool { return maps.Equal(a, b) }) {
			t.Errorf("%s: the metadata is %v, want %v", name, got, tt.want)
		}
		if len(tt.uses) == 0 && cla.GetEndpoints()[0].GetLbEndpoints()[0].GetMetadata() != nil {
			t.Errorf("an endpoint that is not a canary is sent as %v, want no metadata", cla.GetEndpoints()[0])
		}
	}
}

// A client may come from a server that sent all metadata, and go back to it.
func TestFilteringMetadataLeavesTheRestOfTheAssignmentUnchanged(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		var before *Assignment
		for range rapid.IntRange(1, 4).Draw(t, "updates") {
			a := New("web", drawEndpoints(t), before)
			c := zoneaware.Client{Scope: rapid.SampledFrom([]zoneaware.Scope{zoneaware.Off, zoneaware.Zone}).Draw(t, "scope"), Region: "r1", Zone: "z"}
			if len(a.Endpoints) > 0 && rapid.Bool().Draw(t, "unreached") {
				a.Unreached = []Unreached{{a.Endpoints[0].Addr, c.Locality}}
			}
			uses := NewMetadataFilter(rapid.SampledFrom([][]string{nil, {"version"}}).Draw(t, "uses"))
			whole, lean := a.ZoneView(c), a.ZoneView(c).Lean(uses)
			want, got := read(t, whole), read(t, lean)
			for _, l := range want.GetEndpoints() {
				for _, e := range l.GetLbEndpoints() {
					uses.trim(e)
				}
			}
			if !proto.Equal(want, got) || lean.Version() != whole.Version() {
				t.Fatalf("a client receives %v as %s\nwant %v as %s", got, lean.Version(), want, whole.Version())
			}
			if b, err := deterministic.Marshal(want); err != nil || !bytes.Equal(b, lean.ensureEncoded().value.Materialize()) {
				t.Fatalf("the encoding differs from protobuf's own (marshal error: %v)", err)
			}
			if given := a.ZoneView(c).Lean(uses.AsOperatorDefault()).Version(); given == whole.Version() || given != uses.AsOperatorDefault().Version(whole.Version()) {
				t.Fatalf("the operator's default filter gives version %s, want a distinct version derived from %s",
					given, whole.Version())
			}
			before = a
		}
	})
}

// Other zones share the encoded endpoints too, and an update encodes only the chunk that changed.
func TestEncodedAssignmentIsSharedByClientsWithEqualMetadataFilters(t *testing.T) {
	endpoints := zoned(500, "eu/a", "eu/b")
	a := New("web", endpoints, nil)
	u := NewMetadataFilter(nil)
	lean := a.Lean(u)
	if lean != a.Lean(NewMetadataFilter([]string{})) {
		t.Error("equal filters produced separate assignments, want one shared assignment")
	}
	if all, less := a.Delta().Len(), lean.Delta().Len(); less > all/2 {
		t.Errorf("the lean assignment has %d bytes, want at most half of %d", less, all)
	}
	zone := a.ZoneView(inZone("eu", "b")).Lean(u)
	for i, l := range lean.encoding.localities {
		if &l.endpoints[0] != &zone.encoding.localities[i].endpoints[0] {
			t.Error("a zone has its own copy of the encoded endpoints, want them shared")
		}
	}
	changed := slices.Clone(endpoints)
	changed[100].Endpoint = new(*changed[100].Endpoint)
	changed[100].Weight++
	b := New("web", changed, a)
	if err := b.Encode(); err != nil {
		t.Fatal(err)
	}
	fresh := 0
	for _, c := range b.encoding.chunks {
		if c.leanCopies[u] == nil {
			fresh++
		}
	}
	if fresh != 1 {
		t.Errorf("after one endpoint changed, %d of %d chunks need encoding again, want 1",
			fresh, len(b.encoding.chunks))
	}
}
