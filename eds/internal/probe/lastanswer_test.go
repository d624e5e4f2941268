package probe

import (
	"context"
	"testing"
	"testing/synctest"
	"time"
)

func TestLastAnswerChangesWithEachProbeAndEvidenceDoesNot(t *testing.T) {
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
			t.Errorf("last answer at %v, a minute later at %v, changed evidence %v", first.At, last.At, changed)
		}
		if a := s.p.LastAnswer(t.Context(), s.targets[1].Key); !a.At.IsZero() {
			t.Errorf("one that is not watched has answered at %v", a.At)
		}
	})
}

func TestLastAnswerDoesNotWaitForAProberThatHasEnded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		if a := New(Options{}).LastAnswer(ctx, Key{}); a != (Answer{}) {
			t.Errorf("%+v", a)
		}
	})
}

func TestProbesAreCountedByOutcome(t *testing.T) {
	inVirtualTime(t, 3, func(t *testing.T, s *testbed) {
		s.watch(s.targets...)
		s.port(1).set(func(h *host) { h.dark = true })
		s.do(2, "quit")
		s.pass(10 * time.Second)
		s.net.mu.Lock()
		defer s.net.mu.Unlock()
		if s.probes[outcomeGood] < 10 || s.probes[outcomeTimeout] < 3 || s.probes[outcomeRefused] < 3 || s.probes[outcomeBad] > 0 {
			t.Errorf("%v, want good ones, time-outs and refusals", s.probes)
		}
	})
}
