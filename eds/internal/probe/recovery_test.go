package probe

import (
	"context"
	"net/netip"
	"testing"
	"testing/synctest"
	"time"
)

// hangContainer watches one container until it is silent while its agent reports a hang. It returns its target for the
// time after that report.
func hangContainer(t *testing.T, s *testbed) Target {
	t.Helper()
	target := s.targets[0]
	target.Gossip, target.ThirdParty, target.Registered, target.Interval = netip.AddrPort{}, true, true, time.Minute
	hanging := target
	hanging.ReportedDown = true
	s.do(0, "hang")
	s.watch(hanging)
	s.pass(10 * time.Second)
	if e := s.evidence(0); e.Verdict != Silent || !e.PredatesRecovery {
		t.Fatalf("during the hang, the evidence is %+v", e)
	}
	return target
}

func TestReportedRecoveryIsCheckedAtOnce(t *testing.T) {
	for action, want := range map[string]Verdict{"status/200": Good, "die": Dead, "status/500": Silent} {
		inVirtualTime(t, 1, func(t *testing.T, s *testbed) {
			recovered := hangContainer(t, s)
			s.do(0, action)
			s.do(0, "thaw")
			s.watch(recovered)
			s.pass(DefaultTimeout)
			if e := s.evidence(0); e.Verdict != want || e.PredatesRecovery {
				t.Errorf("after %s, the evidence is %+v, want %s", action, e, want)
			}
		})
	}
}

func TestSilenceCountsAgainWhenAProbeAfterTheReportedRecoveryTimesOut(t *testing.T) {
	inVirtualTime(t, 1, func(t *testing.T, s *testbed) {
		s.watch(hangContainer(t, s))
		s.pass(DefaultTimeout - timerResolution)
		if e := s.evidence(0); !e.PredatesRecovery {
			t.Errorf("before the probe has timed out, the evidence is %+v", e)
		}
		s.pass(2 * timerResolution)
		for range 100 {
			if e := s.evidence(0); e.Verdict != Silent || e.PredatesRecovery {
				t.Fatalf("after the probe has timed out, the evidence is %+v", e)
			}
			s.pass(time.Second)
		}
	})
}

func TestOnlyAnEndpointThatAcceptsConnectionsBeginsToHang(t *testing.T) {
	for fault, want := range map[string]bool{"hang": true, "dark": false} {
		inVirtualTime(t, 1, func(t *testing.T, s *testbed) {
			synctest.Wait()
			s.p.opts.ReachedByPeer = func(context.Context, Target) bool { return false }
			target := s.targets[0]
			target.Gossip, target.ThirdParty, target.Registered = netip.AddrPort{}, true, true
			s.watch(target)
			s.do(0, fault)
			s.pass(3 * time.Second)
			if e := s.evidence(0); e.Verdict != Silent || e.BeginsToHang != want {
				t.Errorf("soon after %s, the evidence is %+v", fault, e)
			}
			s.pass(5 * time.Second)
			if e := s.evidence(0); e.Verdict != Silent || e.BeginsToHang {
				t.Errorf("long after %s, the evidence is %+v", fault, e)
			}
		})
	}
}

func TestDistantEndpointReturnsAfterItWasSilent(t *testing.T) {
	inVirtualTime(t, 1, func(t *testing.T, s *testbed) {
		s.do(0, "syn/195ms") // One way. A round trip of exactly 400 ms would coincide with the redials.
		s.do(0, "slow/390ms")
		s.watch(s.targets...)
		s.pass(10 * time.Second)
		s.want(0, Good)
		s.do(0, "dark")
		s.pass(time.Minute)
		s.want(0, Silent)
		s.do(0, "light")
		s.do(0, "deaf") // The answers to pings arrive too late.
		s.pass(4 * time.Second)
		s.want(0, Good)
	})
}
