package registry

import (
	"maps"
	"reflect"
	"slices"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/rollcall-fleet/rollcall/eds/internal/override"
	"github.com/rollcall-fleet/rollcall/eds/internal/probe"
)

// A preview is the real thing: over random fleets, overrides, guards and damping a fork says
// what the registry then decides, and leaves no trace in it.
func TestForkDecidesWhatTheRegistryThenDecides(t *testing.T) {
	verbs := []string{"manual", "probe", "pin", "unpin", "drain", "exclude", "force", "release"}
	rapid.Check(t, func(t *rapid.T) {
		s := randomScript(t, defaults, everyVerb)
		for range rapid.IntRange(1, 5).Draw(t, "writes") {
			fork := s.registry.Fork()
			undecided := s.registry.Fork()
			undecided.Decide(s.in) // another preview, which is not followed by a write
			s.event(randomLine(t, s, verbs)[1:])
			s.decide()
			if snap, due := fork.Decide(s.in); !reflect.DeepEqual(snap, s.snap) || !due.Equal(s.due) {
				t.Fatalf("the preview says\n%s\nthe registry\n%s", &script{snap: snap, due: due, in: s.in}, s)
			}
			s.advance(s.in.Now.Add(rapid.SampledFrom([]time.Duration{0, time.Second, 20 * time.Second}).Draw(t, "pause")))
		}
	})
}

// silentFleet is 10,000 endpoints of which as much is remembered as can be.
func silentFleet() (*Registry, Input) {
	in := manyMembers(10_000, func(int) string { return "myservice" })
	r := New(defaults)
	for _, verdict := range []probe.Verdict{probe.Good, probe.Dead, probe.Good, probe.Silent} {
		in.Evidence = maps.Clone(in.Evidence)
		for k, e := range in.Evidence {
			e.Verdict = verdict
			in.Evidence[k] = e
		}
		in.Now = in.Now.Add(time.Second)
		r.Decide(in)
	}
	return r, in
}

func BenchmarkFork(b *testing.B) {
	r, in := silentFleet()
	if m := r.states["myservice"]; len(m.silences) != 10_000 || len(m.damping) != 10_000 {
		b.Fatalf("%d are silent, %d damped", len(m.silences), len(m.damping))
	}
	in.Overrides = []override.Override{{Key: override.Key{Service: "myservice", Endpoint: in.Members[0].ID.String()}, State: override.Drain}}
	b.Run("copy", func(b *testing.B) {
		for b.Loop() {
			r.Fork()
		}
	})
	b.Run("copy and decide", func(b *testing.B) {
		for b.Loop() {
			r.Fork().Decide(in)
		}
	})
}

// A copy takes some 2 ms and a preview 20 ms. The bounds are what deciding from nothing takes in
// the same run: machines differ, and the race detector makes all of it slower.
func TestPreviewOfManyEndpointsIsQuick(t *testing.T) {
	r, in := silentFleet()
	copies, all, fresh := make([]time.Duration, 5), make([]time.Duration, 5), make([]time.Duration, 5)
	for i := range copies {
		start := time.Now()
		fork := r.Fork()
		copies[i] = time.Since(start)
		fork.Decide(in)
		all[i] = time.Since(start)
		start = time.Now()
		New(Options{}).Decide(in)
		fresh[i] = time.Since(start)
	}
	if one, both, scratch := slices.Min(copies), slices.Min(all), slices.Min(fresh); one > scratch || both > 10*scratch {
		t.Errorf("a copy takes %v, with the override %v, and deciding from nothing %v", one, both, scratch)
	}
}
