package probe

import (
	"context"
	"testing"
	"testing/synctest"
	"time"
)

func TestRepeatedPassingProbesUpdateTheLastResponseTimeWithoutReportingAChange(t *testing.T) {
	inVirtualTime(t, 2, func(t *testing.T, s *testbed) {
		s.watch(s.targets[0])
		s.pass(10 * time.Second)
		copied := make(map[Key]Evidence)
		s.p.SyncEvidence(copied)
		first := s.p.LastAnswer(t.Context(), s.targets[0].Key)
		s.pass(time.Minute)
		last := s.p.LastAnswer(t.Context(), s.targets[0].Key)
		changed := s.p.SyncEvidence(copied)
		if first.At.IsZero() || last.At.Sub(first.At) != time.Minute || len(changed) > 0 {
			t.Errorf("got answers at %v and %v and the changes %v, want a minute apart and no changes", first.At, last.At, changed)
		}
		if a := s.p.LastAnswer(t.Context(), s.targets[1].Key); !a.At.IsZero() {
			t.Errorf("an unwatched endpoint has an answer at %v, want none", a.At)
		}
	})
}

func TestLookingUpTheLastProbeResponseReturnsNothingIfTheProberIsNotRunning(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		if a := New(Options{}).LastAnswer(ctx, Key{}); a != (Answer{}) {
			t.Errorf("LastAnswer returned %+v, want the zero value", a)
		}
	})
}

func TestProbesAreCountedByOutcome(t *testing.T) {
	inVirtualTime(t, 3, func(t *testing.T, s *testbed) {
		s.watch(s.targets...)
		s.port(1).set(func(h *host) { h.partitioned = true })
		s.do(2, "quit")
		s.pass(10 * time.Second)
		s.net.mu.Lock()
		defer s.net.mu.Unlock()
		if s.probes[outcomeGood] < 10 || s.probes[outcomeTimeout] < 3 || s.probes[outcomeRefused] < 3 || s.probes[outcomeBad] > 0 {
			t.Errorf("the counts are %v, want good probes, timeouts and refusals, but no bad responses", s.probes)
		}
	})
}
