//go:build !race || long

package probe

import (
	"context"
	"fmt"
	"math/rand/v2"
	"net/netip"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rollcall-fleet/rollcall/internal/testutil/prereq"
)

// retransmitted returns a function that draws the delay of a TCP packet. Each transmission is lost with the given
// probability, and is repeated with exponential backoff that starts at rto.
func retransmitted(loss float64, rto time.Duration) func() time.Duration {
	return func() time.Duration {
		d := 500 * time.Microsecond
		for rand.Float64() < loss {
			d += rto
			rto *= 2
		}
		return d
	}
}

func (h *host) lossy(loss float64) {
	h.set(func(h *host) {
		h.dataDelay = func() time.Duration { return retransmitted(loss, 200*time.Millisecond)() }
		h.synDelay = func() time.Duration { return retransmitted(loss, time.Second)() }
	})
}

// lossyPing simulates three concurrent pings on a network that loses packets.
func lossyPing(loss float64) func(context.Context, Target) bool {
	return func(ctx context.Context, _ Target) bool {
		for range 3 {
			if rand.Float64() < (1-loss)*(1-loss) { // Both the ping and its reply must arrive.
				return true
			}
		}
		select {
		case <-ctx.Done():
		case <-time.After(250 * time.Millisecond):
		}
		return false
	}
}

// countFalseVerdicts counts the Silent and Hanging verdicts for n live endpoints on a network that loses the given
// share of packets.
func countFalseVerdicts(t *testing.T, n int, loss float64, d time.Duration) int {
	count := 0
	synctest.Test(t, func(t *testing.T) {
		s := newTestbed(t, n, 0)
		defer s.stop()
		s.p.opts.Ping = lossyPing(loss)
		for i := range n {
			s.port(i).lossy(loss)
			s.gossip(i).lossy(loss)
		}
		s.p.Watch(sortedTargets(s.targets))
		end := time.After(d)
		since := make(map[Key]time.Time)
		for {
			select {
			case <-end:
				return
			case <-s.p.Changed():
				for k, e := range s.p.allEvidence() {
					if (e.Verdict == Silent || e.Verdict == Hanging) && since[k] != e.Since {
						since[k] = e.Since
						count++
					}
				}
			}
		}
	})
	return count
}

func TestSustainedPacketLossRemovesNoLiveEndpoint(t *testing.T) {
	prereq.LongSimulation(t)
	for _, tt := range []struct {
		hosts int
		loss  float64
		span  time.Duration
	}{
		{20, 0.2, 5 * time.Minute},
		{20, 0.2, 30 * time.Minute},
		{20, 0.3, 30 * time.Minute},
		{100, 0.1, 5 * time.Minute},
	} {
		t.Run(fmt.Sprintf("%d hosts, %v lost, %v", tt.hosts, tt.loss, tt.span), func(t *testing.T) {
			if n := countFalseVerdicts(t, tt.hosts, tt.loss, tt.span); n > 0 {
				t.Errorf("live endpoints were declared silent or hanging %d times, want 0", n)
			}
		})
	}
}

// When packet loss begins, there are no earlier timeouts to make the prober cautious. A detector that relied only on
// timeouts would remove a live endpoint in about 1% of these fleets.
func TestSuddenPacketLossAlmostNeverRemovesALiveEndpoint(t *testing.T) {
	prereq.LongSimulation(t)
	const fleets, most = 100, 1
	lost := 0
	for _, n := range []int{2, 3, 10} {
		for _, loss := range []float64{0.2, 0.3} {
			for range fleets {
				lost += removalsAtStartOfLoss(t, n, loss)
			}
		}
	}
	if lost > most {
		t.Errorf("%d of %d fleets lost a live endpoint, want at most 1", lost, 6*fleets)
	}
}

// removalsAtStartOfLoss returns 1 if any of n live endpoints is removed in the first 5 s of packet loss, or else 0.
func removalsAtStartOfLoss(t *testing.T, n int, loss float64) (lost int) {
	var begun atomic.Bool
	runOnQuietFleet(t, n, func(s *testbed) {
		begun.Store(true)
		for i := range n {
			s.port(i).lossy(loss)
			s.gossip(i).lossy(loss)
		}
		for range 100 {
			s.pass(50 * time.Millisecond)
			for i := range n {
				if v := s.evidence(i).Verdict; v == Silent || v == Hanging {
					lost = 1
				}
			}
		}
	}, func(s *testbed) {
		s.p.opts.Ping = func(ctx context.Context, t Target) bool { return !begun.Load() || lossyPing(loss)(ctx, t) }
	})
	return lost
}

// Processes pause briefly for garbage collection or for lack of CPU time, and links fail briefly for a rack or for the
// whole fleet. Neither means that an endpoint is dead.
func TestEndpointsAreHealthyAfterAShortPauseOrOutage(t *testing.T) {
	prereq.LongSimulation(t)
	for range 100 {
		n := 2 + rand.N(20)
		silent := 1 + rand.N(n)
		how, most := [2]string{"freeze", "thaw"}, 1200*time.Millisecond
		if rand.N(2) == 0 {
			how = [2]string{"dark", "light"}
			if silent == 1 {
				most = 500 * time.Millisecond
			}
		}
		runOnQuietFleet(t, n, func(s *testbed) {
			for range 5 {
				d := rand.N(most)
				for i := range silent {
					s.do(i, how[0])
				}
				s.pass(d)
				for i := range silent {
					s.do(i, how[1])
				}
				s.pass(500*time.Millisecond + rand.N(2*time.Second))
				for i := range s.targets {
					if s.want(i, Good); t.Failed() {
						t.Fatalf("the fault affected %d of %d endpoints: %s for %v", silent, n, how[0], d)
					}
				}
			}
		})
	}
}

// One endpoint's timeout lengthens the timeouts of the others. When all become unreachable, that endpoint therefore
// times out first, which must not make it look like the only failure.
func TestTotalOutageIsNotMistakenForTheFailureOfOnePreviouslySlowEndpoint(t *testing.T) {
	prereq.LongSimulation(t)
	for _, change := range []func(*testbed){func(*testbed) {}, wrapAll, makeThirdParty, checkInTurns} {
		for range 100 {
			runOnQuietFleet(t, 2, func(s *testbed) {
				s.do(0, "freeze")
				s.pass(1100 * time.Millisecond)
				s.do(0, "thaw")
				s.pass(5 * time.Second)
				s.do(0, "dark")
				s.do(1, "dark")
				s.pass(3500 * time.Millisecond)
				s.want(0, Good)
				s.want(1, Good)
			}, change)
		}
	}
}

// makeThirdParty turns every target into an application that does not use rollcall's library.
func makeThirdParty(s *testbed) {
	for i := range s.targets {
		s.targets[i].ThirdParty, s.targets[i].Gossip = true, netip.AddrPort{}
	}
}

// checkInTurns turns every target into a third-party application that four EDS servers take turns to check.
func checkInTurns(s *testbed) {
	makeThirdParty(s)
	for i := range s.targets {
		s.targets[i].Turn.Count = 4
	}
}

// If only one endpoint stops responding and its machine is reachable, the verdict comes as fast as the interval and the
// timeout allow. The protection against shared timeouts must not delay it.
func TestSingleUnresponsiveEndpointIsDetectedWithinThreeSeconds(t *testing.T) {
	prereq.LongSimulation(t)
	for _, how := range []string{"freeze", "hang"} {
		var took []time.Duration
		for range 50 {
			synctest.Test(t, func(t *testing.T) {
				s := newTestbed(t, 10, 0)
				defer s.stop()
				s.watch(s.targets...)
				s.pass(10*time.Second + rand.N(time.Second))
				since := time.Now()
				s.do(3, how)
				s.pass(2600 * time.Millisecond)
				e := s.evidence(3)
				if e.Verdict == Good {
					t.Fatalf("%s: the verdict is still good after 2.6 s, want a failure", how)
				}
				took = append(took, e.Since.Sub(since))
			})
		}
		slices.Sort(took)
		median, worst := took[len(took)/2], took[len(took)-1]
		t.Logf("%s: median %v, worst %v", how, median, worst)
		if median > 1900*time.Millisecond {
			t.Errorf("%s: detection took %v (median) and %v (worst), want a median of at most 1.9 s", how, median, worst)
		}
	}
}

func TestDetectingAFrozenEndpointTakesLongerWhileOtherEndpointsAreSlow(t *testing.T) {
	prereq.LongSimulation(t)
	synctest.Test(t, func(t *testing.T) {
		s := newTestbed(t, 10, 0)
		defer s.stop()
		s.watch(s.targets...)
		s.pass(10 * time.Second)
		for i := 1; i < 10; i++ {
			s.do(i, "slow/1400ms") // These endpoints respond, but slowly.
		}
		s.pass(2 * time.Second)
		s.do(0, "freeze")
		s.pass(15 * time.Second)
		s.want(0, Good)
		s.pass(15 * time.Second)
		s.want(0, Silent)
		for i := 1; i < 10; i++ {
			s.want(i, Good)
			s.do(i, "slow/0s")
		}
		s.do(0, "thaw")
		s.pass(timeoutMemory + 2*time.Second)
		s.do(0, "freeze")
		s.pass(2501 * time.Millisecond)
		s.want(0, Silent) // No other endpoint is slow any more.
	})
}

func TestEndpointsAlreadyMarkedDownDoNotDelayDetectingANewFailure(t *testing.T) {
	prereq.LongSimulation(t)
	synctest.Test(t, func(t *testing.T) {
		s := newTestbed(t, 10, 0)
		defer s.stop()
		for i := range 6 {
			s.do(i, []string{"freeze", "die", "quit"}[i%3])
		}
		s.watch(s.targets...)
		s.pass(time.Minute)
		s.do(9, "freeze")
		s.pass(2501 * time.Millisecond)
		s.want(9, Silent)
		for i := 6; i < 9; i++ {
			s.want(i, Good)
		}
	})
}

// Timeouts that most endpoints share delay the verdicts, but not the recovery.
func TestFailureDetectionIsDelayedWhenMostEndpointsAreUnreachable(t *testing.T) {
	prereq.LongSimulation(t)
	synctest.Test(t, func(t *testing.T) {
		s := newTestbed(t, 10, 0)
		defer s.stop()
		s.watch(s.targets...)
		s.pass(10 * time.Second)
		for i := range 6 {
			s.do(i, "dark")
		}
		s.pass(4 * time.Second)
		for i := range s.targets {
			s.want(i, Good)
			if late := s.evidence(i).TimedOut; late != (i < 6) {
				t.Errorf("TimedOut is %v for endpoint %d, want true only for the first six", late, i)
			}
		}
		s.pass(26 * time.Second)
		for i := range 6 {
			s.want(i, Silent)
			s.do(i, "light")
		}
		s.pass(1100 * time.Millisecond)
		for i := range s.targets {
			s.want(i, Good)
		}
	})
}

// seldomChecked leaves only the first endpoint with the default interval, as if agents watched the others.
func seldomChecked(s *testbed) {
	makeThirdParty(s)
	for i := 1; i < len(s.targets); i++ {
		s.targets[i].Interval = 1000 * time.Hour
	}
}

func TestEndpointRemovalIsDelayedInATotalOutageEvenIfOtherEndpointsAreRarelyProbed(t *testing.T) {
	runOnQuietFleet(t, 2*smallFleetSize, func(s *testbed) {
		for i := range s.targets {
			s.do(i, "dark")
		}
		s.pass(10 * time.Second)
		s.want(0, Good)
	}, seldomChecked)
}

func TestOneUnreachableEndpointTriggersALimitedNumberOfExtraProbes(t *testing.T) {
	runOnQuietFleet(t, 10*smallFleetSize, func(s *testbed) {
		countChecks := func() (n int) {
			for i := 1; i < len(s.targets); i++ {
				n += len(s.port(i).get().dials)
			}
			return n
		}
		before := countChecks()
		s.do(0, "dark")
		s.pass(DefaultInterval + timeoutThreshold*DefaultTimeout)
		s.want(0, Silent)
		s.pass(time.Minute)
		if extra, limit := countChecks()-before, timeoutThreshold*smallFleetSize; extra > limit {
			t.Errorf("the others were checked %d times, want at most %d", extra, limit)
		}
	}, seldomChecked)
}

// If this server's own link returns just after the last attempt of a search, other machines answer before the search
// ends. Their answers say nothing about the attempts, which were all lost.
func TestOutageOfTheProbersOwnLinkMakesNoMachineVanish(t *testing.T) {
	for outage := 550 * time.Millisecond; outage <= 1200*time.Millisecond; outage += 2 * time.Millisecond {
		runOnQuietFleet(t, smallFleetSize+2, func(s *testbed) {
			start := time.Now()
			s.doFirst(len(s.targets), "dark")
			s.pass(outage)
			s.doFirst(len(s.targets), "light")
			s.do(1, "check") // Another machine answers at once.
			s.pass(3 * time.Second)
			for i := range s.targets {
				if e := s.evidence(i); e.Verdict != Good || e.Since.After(start) {
					t.Fatalf("after an outage of %v, endpoint %d has %+v, want good throughout", outage, i, e)
				}
			}
		}, func(s *testbed) {
			first := s.targets[0] // Only this endpoint is probed during the outage.
			seldomChecked(s)
			s.targets[0] = first
		})
	}
}
