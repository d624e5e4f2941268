package assignment

import (
	"bytes"
	"fmt"
	"net/netip"
	"slices"
	"testing"

	"github.com/google/uuid"
	"pgregory.net/rapid"

	"github.com/rollcall-fleet/rollcall/eds/internal/override/split"
	"github.com/rollcall-fleet/rollcall/eds/internal/registry"
	"github.com/rollcall-fleet/rollcall/eds/internal/registry/registrytest"
	"github.com/rollcall-fleet/rollcall/fleet"
)

// drawEndpoints draws valid endpoints, sorted by address.
func drawEndpoints(t *rapid.T) []Endpoint {
	var endpoints []Endpoint
	for _, n := range slices.Sorted(slices.Values(rapid.SliceOfNDistinct(rapid.IntRange(1, 30), 0, 12, rapid.ID).Draw(t, "endpoints"))) {
		h := registrytest.Endpoint(fmt.Sprintf("10.0.0.%d:80", n))
		h.Weight = uint32(rapid.IntRange(1, fleet.MaxWeight).Draw(t, "weight"))
		h.Canary = rapid.Bool().Draw(t, "canary")
		h.ID = rapid.SampledFrom([]uuid.UUID{uuid.Nil, uuid.MustParse("00000000-0000-4000-8000-000000000001")}).Draw(t, "id")
		h.Locality = fleet.Locality{Region: rapid.SampledFrom([]string{"", "r1", "r2"}).Draw(t, "region"), Zone: rapid.SampledFrom([]string{"", "z"}).Draw(t, "zone")}
		if rapid.Bool().Draw(t, "tagged") {
			h.Tags = map[string]string{"stage": "prod", "version": rapid.StringMatching("[0-9a-z]{0,5}").Draw(t, "version")}
		}
		endpoints = append(endpoints, Endpoint{Endpoint: h, Leaving: rapid.Bool().Draw(t, "leaving")})
	}
	return endpoints
}

func TestAssignmentEncodingMatchesProtobufMarshal(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		var before *Assignment
		for range rapid.IntRange(1, 6).Draw(t, "updates") {
			endpoints := drawEndpoints(t)
			if before != nil && len(before.Endpoints) > 0 && rapid.Bool().Draw(t, "keep most") {
				endpoints = slices.Clone(before.Endpoints)
				i := rapid.IntRange(0, len(endpoints)-1).Draw(t, "but")
				if changed := *endpoints[i].Endpoint; rapid.Bool().Draw(t, "leaves") {
					endpoints = slices.Delete(endpoints, i, i+1)
				} else {
					changed.Weight = changed.Weight%fleet.MaxWeight + 1
					endpoints[i].Endpoint = &changed
				}
			}
			a := New("web", endpoints, before)
			a.Dropped = rapid.SampledFrom([]split.Share{0, 0, 1, 95_000}).Draw(t, "dropped")
			if rapid.Bool().Draw(t, "not encoded") { // The next assignment then reuses the chunks of an earlier one.
				before = a
				continue
			}
			if a.ensureEncoded(); a.err != nil {
				t.Fatal(a.err)
			}
			message := loadAssignment("web", endpoints)
			message.Policy = dropPolicy(a.Dropped)
			want, err := deterministic.Marshal(message)
			if err != nil {
				t.Fatal(err)
			}
			whole, err := (&Assignment{Name: "web", Endpoints: endpoints, Settings: a.Settings}).encode(nil)
			if err != nil {
				t.Fatal(err)
			}
			if got := a.ensureEncoded().value.Materialize(); !bytes.Equal(got, want) || whole.version != a.Version() {
				t.Fatalf("encoded %x as %s\nwant    %x as %s", got, a.Version(), want, whole.version)
			}
			if a.previous.Load() != nil {
				t.Fatal("an encoded assignment still refers to its predecessor, want the reference released")
			}
			if before != nil && bytes.Equal(before.ensureEncoded().value.Materialize(), want) != (before.Version() == a.Version()) {
				t.Fatalf("the versions are %s and %s, want them equal exactly if the bytes are equal",
					before.Version(), a.Version())
			}
			before = a
		}
	})
}

func TestChangingOneEndpointReencodesOnlyASmallPartOfTheAssignment(t *testing.T) {
	endpoints := WrapEndpoints(registrytest.LargeService(1_000, 1).Endpoints)
	a := New("web", endpoints, nil)
	was := make(map[*chunk]bool)
	for _, c := range a.ensureEncoded().chunks {
		if was[c] = true; c.size > 10*averageChunkSize {
			t.Errorf("a chunk has %d endpoints, want at most ten times the average", c.size)
		}
	}
	changed := *endpoints[500].Endpoint
	changed.Weight++
	for what, now := range map[string][]Endpoint{
		"one changed":   slices.Concat(endpoints[:500], WrapEndpoints([]*registry.Endpoint{&changed}), endpoints[501:]),
		"one added":     slices.Concat(endpoints[:1], WrapEndpoints([]*registry.Endpoint{registrytest.Endpoint("10.1.0.1:81")}), endpoints[1:]),
		"one removed":   slices.Delete(slices.Clone(endpoints), 500, 501),
		"first removed": endpoints[1:],
		"last removed":  endpoints[:len(endpoints)-1],
	} {
		skipped := New("web", nil, a)
		b := New("web", now, skipped)
		again := 0
		for _, c := range b.ensureEncoded().chunks {
			if !was[c] {
				again++
			}
		}
		if again > 2 || a.Version() == b.Version() { // A new endpoint may split a chunk.
			t.Errorf("%s: %d of %d chunks were encoded, want at most 2 and a new version", what, again, len(was))
		}
		if skipped.isEncoded.Load() {
			t.Errorf("%s: an assignment that was not asked for was encoded", what)
		}
	}
	if len(was) < 1_000/averageChunkSize/2 {
		t.Errorf("1,000 endpoints make %d chunks, want at least half of the average number", len(was))
	}
}

// BenchmarkEncode measures encoding 10,000 endpoints after one has changed, both incrementally and from scratch.
func BenchmarkEncode(b *testing.B) {
	var endpoints []Endpoint
	for i := range 10_000 {
		h := registrytest.Endpoint(netip.AddrPortFrom(netip.AddrFrom4([4]byte{10, 0, byte(i >> 8), byte(i)}), 80).String())
		h.ID = uuid.MustParse("00000000-0000-4000-8000-000000000001")
		endpoints = append(endpoints, Endpoint{Endpoint: h})
	}
	first := New("web", endpoints, nil)
	first.ensureEncoded()
	changed := slices.Clone(endpoints)
	one := registry.Endpoint(*endpoints[5000].Endpoint)
	one.Weight++
	changed[5000].Endpoint = &one
	b.Run("one, and lean", func(b *testing.B) {
		first.Lean(NewMetadataFilter(nil))
		for b.Loop() {
			New("web", changed, first).Lean(NewMetadataFilter(nil))
		}
	})
	for name, before := range map[string]*Assignment{"one": first, "all": nil} {
		b.Run(name, func(b *testing.B) {
			b.ReportAllocs()
			for b.Loop() {
				if _, err := (&Assignment{Name: "web", Endpoints: changed}).encode(before); err != nil {
					b.Fatal(err)
				}
			}
		})
	}
}
