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

// Previews use forks. For random fleets and overrides, a fork must predict the registry's next Snapshot without
// changing the registry's state.
func TestForkedRegistryProducesTheSameSnapshotAsTheOriginal(t *testing.T) {
	verbs := []string{"manual", "probe", "pin", "unpin", "drain", "exclude", "force", "release"}
	rapid.Check(t, func(t *rapid.T) {
		s := randomScript(t, defaults, everyVerb)
		for range rapid.IntRange(1, 5).Draw(t, "writes") {
			fork := s.registry.Fork()
			undecided := s.registry.Fork()
			undecided.Decide(s.in) // No write follows this second preview.
			s.event(randomLine(t, s, verbs)[1:])
			s.decide()
			if snap, due := fork.Decide(s.in); !reflect.DeepEqual(snap, s.snap) || !due.Equal(s.due) {
				t.Fatalf("the fork decided\n%s\nbut the registry decided\n%s", &script{snap: snap, due: due, in: s.in}, s)
			}
			s.advance(s.in.Now.Add(rapid.SampledFrom([]time.Duration{0, time.Second, 20 * time.Second}).Draw(t, "pause")))
		}
	})
}

// The decision loop reads the same state while a preview runs on another goroutine.
func TestForkDoesNotWriteToTheStateOfAnEndpointThatAnOperatorReleased(t *testing.T) {
	s := play(t, "ab join\nall good\n1s a contradicted\n2s confirm")
	shared := s.registry.states["s"].silences[s.key("a")]
	before := *shared
	s.event([]string{"a", "hanging"})
	s.registry.Fork().Decide(s.in)
	if *shared != before {
		t.Errorf("the fork changed the original's state from %+v to %+v", before, *shared)
	}
}

// silentFleet returns a Registry with 10,000 endpoints that all have both guard and damping state.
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
	in.Overrides = []override.Override{{Service: "myservice", Endpoint: in.Members[0].ID.String(), State: override.Drain}}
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

// A fork takes about 2 ms and a preview 20 ms. The limits are relative to a decision from scratch in the same run,
// because the speed depends on the machine and on the race detector.
func TestDryRunOnALargeFleetTakesAtMostTenTimesAsLongAsRebuildingTheSnapshot(t *testing.T) {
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
		t.Errorf("a fork takes %v and a preview %v, want at most 1 and 10 times the %v of a decision from scratch", one, both, scratch)
	}
}
