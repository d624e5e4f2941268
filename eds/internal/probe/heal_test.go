package probe

import (
	"context"
	"net/netip"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rollcall-fleet/rollcall/fleet"
)

// A firewall can stop dropping packets at any moment. A probe that was dropped before that moment, combined with a ping
// that succeeds after it, must not look like a hang.
func TestEndpointIsNotMistakenForHungWhenAFirewallStopsDroppingProbes(t *testing.T) {
	for phase := time.Duration(0); phase < DefaultInterval; phase += 50 * time.Millisecond {
		synctest.Test(t, func(t *testing.T) {
			s := newTestbed(t, 1, 0)
			defer s.stop()
			s.watch(s.targets...)
			s.pass(10 * time.Second)
			s.want(0, Good)
			s.do(0, "dropped")
			s.pass(5*time.Second + phase)
			s.want(0, Contradicted)
			s.do(0, "heal")
			for range 300 {
				s.pass(10 * time.Millisecond)
				if v := s.evidence(0).Verdict; v != Contradicted && v != Good {
					t.Fatalf("at phase %v, the verdict is %q, want contradicted or good", phase, v)
				}
			}
			s.want(0, Good)
		})
	}
}

// A server that is cut off soon loses the other EDS servers, which changes its turn for every third-party application.
// If that erased their timeouts, one other endpoint would seem to be the only one that does not answer.
func TestProbeTimeoutHistoryIsKeptWhenTheNumberOfEDSServersChanges(t *testing.T) {
	inVirtualTime(t, 5, func(t *testing.T, s *testbed) {
		applications := s.targets[1:]
		for i := range applications {
			applications[i].ThirdParty = true
			applications[i].Turn.Count = 3
		}
		s.watch(s.targets...)
		s.pass(10 * time.Second)
		for i := range s.targets {
			s.do(i, "dark")
		}
		s.pass(7 * time.Second)
		for i := range applications {
			applications[i].Turn.Count = 2
		}
		s.watch(s.targets...)
		for range 500 {
			for i := range s.targets {
				if e := s.evidence(i); e.Verdict != Good || !e.TimedOut {
					t.Fatalf("endpoint %d has the evidence %+v, want timeouts without a verdict", i, e)
				}
			}
			s.pass(10 * time.Millisecond)
		}
	})
}

func TestNewEndpointReturning503IsMarkedFailingWithinTwoProbeIntervals(t *testing.T) {
	inVirtualTime(t, 20, func(t *testing.T, s *testbed) {
		s.watch(s.targets...)
		for i := range s.targets {
			s.port(i).set(func(h *host) { h.status = 503 })
		}
		s.pass(2*DefaultInterval + 100*time.Millisecond)
		for i := range s.targets {
			s.want(i, Failing)
		}
	})
}

// When a partition ends, fewer endpoints are slow, so the timeouts that an endpoint has collected suddenly suffice for a
// verdict. A connection that succeeds at that moment must not complete the evidence against it.
func TestThirdPartyEndpointsStayInServiceWhenANetworkPartitionHeals(t *testing.T) {
	for length := 9 * time.Second; length < 12*time.Second; length += 15 * time.Millisecond {
		inVirtualTime(t, 6, func(t *testing.T, s *testbed) {
			synctest.Wait()
			s.p.opts.ReachedByPeer = func(context.Context, Target) bool { return true }
			for i := range s.targets {
				s.do(i, "slow/50ms")
				target := &s.targets[i]
				target.Kind, target.Gossip, target.ThirdParty, target.Registered = fleet.ProbeHTTP, netip.AddrPort{}, true, true
			}
			s.watch(s.targets...)
			s.pass(5 * time.Second)
			for i := range 4 {
				s.port(i).set(func(h *host) { h.partitioned = true })
				s.pass(300 * time.Millisecond) // Their probes then time out at different moments.
			}
			s.pass(length)
			for i := range 4 {
				s.port(i).set(func(h *host) { h.partitioned = false })
			}
			for range 100 {
				s.pass(20 * time.Millisecond)
				for i := range 4 {
					if v := s.evidence(i).Verdict; v != Contradicted && v != Good {
						t.Fatalf("after a partition of %v, endpoint %d is %q, want contradicted or good", length, i, v)
					}
				}
			}
		})
	}
}
