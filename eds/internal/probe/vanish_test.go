package probe

import (
	"context"
	"math/rand/v2"
	"testing"
	"testing/synctest"
	"time"
)

// runOnQuietFleet runs play in virtual time, with n endpoints that have been healthy for at least 10 s.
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

func wrapAll(s *testbed) {
	for i := range s.targets {
		useWrapper(&s.targets[i])
	}
}

// An unconfirmed verdict is enough if another endpoint can take over. It is confirmed once there are enough timeouts
// for a regular verdict.
func TestUnreachableStatusIsProvisionalUntilEnoughProbesTimeOut(t *testing.T) {
	runOnQuietFleet(t, 10, func(s *testbed) {
		s.do(5, "dark")
		s.pass(1100 * time.Millisecond)
		was := s.evidence(5)
		s.pass(1500 * time.Millisecond)
		if e := s.evidence(5); !was.Unconfirmed || e.Verdict != Silent || e.Unconfirmed || !e.Since.Equal(was.Since) {
			t.Errorf("the evidence is %+v and was %+v, want the same silent verdict, confirmed only now", e, was)
		}
	})
}

// If only this server cannot reach a machine, the fault is in the network.
func TestFastFailureDetectionIsSkippedIfGossipPeersCanReachTheMachine(t *testing.T) {
	runOnQuietFleet(t, 10, func(s *testbed) {
		s.do(0, "others")
		s.do(5, "dark")
		s.pass(1200 * time.Millisecond)
		s.want(5, Good)
	})
}

// An indirect challenge takes longer in another region, so the prober must wait longer for its result.
func TestHighLatencyMachineStaysInServiceWhileItAnswersIndirectProbes(t *testing.T) {
	const latency = 80 * time.Millisecond
	runOnQuietFleet(t, 10, func(s *testbed) {
		s.pass(timeoutMemory) // The first responses were slow enough to look like packet loss.
		s.do(5, "dark")
		for range 30 {
			s.pass(100 * time.Millisecond)
			if s.evidence(5).Verdict == Silent {
				t.Fatalf("the evidence is %+v, want any verdict but silent", s.evidence(5))
			}
		}
	}, func(s *testbed) {
		far := func() time.Duration { return latency }
		for i := range s.targets {
			s.port(i).set(func(h *host) { h.dataDelay, h.synDelay = far, far })
			s.gossip(i).set(func(h *host) { h.dataDelay, h.synDelay = far, far })
		}
		s.p.opts.ChallengeIndirectly = func(ctx context.Context, _ Target, _ EvidenceFunc) bool {
			select {
			case <-time.After(4 * latency): // The challenge travels through a relay to the machine, and back.
				return true
			case <-ctx.Done():
				return false
			}
		}
	})
}

// A prober that is short of CPU time may have unread responses, so it must catch up before it concludes anything.
func TestFastFailureDetectionIsSkippedWhileTheProberIsOverloaded(t *testing.T) {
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
