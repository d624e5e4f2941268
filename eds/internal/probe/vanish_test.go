package probe

import (
	"context"
	"math/rand/v2"
	"testing"
	"testing/synctest"
	"time"
)

// runOnQuietFleet plays with n endpoints that have answered for a while.
func runOnQuietFleet(t *testing.T, n int, play func(s *testbed), change ...func(s *testbed)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		s := newTestbed(t, n, 0)
		defer s.stop()
		for _, change := range change {
			change(s)
		}
		s.watch(s.targets...)
		s.pass(10*time.Second + rand.N(time.Second))
		play(s)
	})
}

func wrapped(s *testbed) {
	for i := range s.targets {
		behind(&s.targets[i])
	}
}

// An unconfirmed verdict is enough where another endpoint can take over. Time-outs confirm it as soon
// as they would have led to one.
func TestEarlyVerdictIsConfirmed(t *testing.T) {
	runOnQuietFleet(t, 10, func(s *testbed) {
		s.do(5, "dark")
		s.pass(1100 * time.Millisecond)
		was := s.evidence(5)
		s.pass(1500 * time.Millisecond)
		if e := s.evidence(5); !was.Unconfirmed || e.Verdict != Silent || e.Unconfirmed || !e.Since.Equal(was.Since) {
			t.Errorf("after 2.5 s: %+v, before %+v", e, was)
		}
	})
}

// A host that this server alone does not reach has not vanished.
func TestHostThatOthersReachHasNotVanished(t *testing.T) {
	runOnQuietFleet(t, 10, func(s *testbed) {
		s.do(0, "others")
		s.do(5, "dark")
		s.pass(1200 * time.Millisecond)
		s.want(5, Good)
	})
}

// In another region their word takes longer, as all answers from there do.
func TestDistantHostThatOthersReachHasNotVanished(t *testing.T) {
	const way = 80 * time.Millisecond
	runOnQuietFleet(t, 10, func(s *testbed) {
		s.pass(timeoutMemory) // the first answers took as long as if packets had been lost
		s.do(5, "dark")
		for range 30 {
			s.pass(100 * time.Millisecond)
			if s.evidence(5).Verdict == Silent {
				t.Fatalf("%+v", s.evidence(5))
			}
		}
	}, func(s *testbed) {
		far := func() time.Duration { return way }
		for i := range s.targets {
			s.port(i).set(func(h *host) { h.leg, h.syn = far, far })
			s.gossip(i).set(func(h *host) { h.leg, h.syn = far, far })
		}
		s.p.opts.ChallengeIndirectly = func(ctx context.Context, _ Target, _ EvidenceFunc) bool {
			select {
			case <-time.After(4 * way): // to a member, to the host, and back
				return true
			case <-ctx.Done():
				return false
			}
		}
	})
}

// What a slow process has missed it hears as soon as it is awake: until then nothing is concluded.
func TestNothingVanishesWhileThisProcessIsSlow(t *testing.T) {
	runOnQuietFleet(t, 10, func(s *testbed) {
		s.do(5, "dark")
		for range 12 {
			s.pass(100 * time.Millisecond)
			s.p.pauses.lastLateTick.Store(int64(time.Since(s.p.pauses.start)))
			if s.want(5, Good); t.Failed() {
				return
			}
		}
	})
}
