package probe

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rollcall-fleet/rollcall/fleet"
	"github.com/rollcall-fleet/rollcall/internal/healthcheck"
)

// inVirtualTime runs play in a synctest bubble, with n healthy endpoints that are not watched yet.
func inVirtualTime(t *testing.T, n int, play func(t *testing.T, s *testbed)) {
	synctest.Test(t, func(t *testing.T) {
		s := newTestbed(t, n, 0)
		defer s.stop()
		play(t, s)
	})
}

func TestUpToAHundredNewEndpointsAreProbedImmediately(t *testing.T) {
	inVirtualTime(t, 100, func(t *testing.T, s *testbed) {
		s.watch(s.targets...)
		for i := range s.targets {
			s.want(i, Good)
			if e := s.evidence(i); !e.Probed || !e.Verified || e.TimedOut || !e.Since.Equal(time.Now()) {
				t.Errorf("endpoint %d has the evidence %+v, want a verified response just now", i, e)
			}
		}
	})
}

func TestFirstProbesAreStaggeredForMoreThanAHundredNewEndpoints(t *testing.T) {
	for _, tt := range []struct {
		n        int
		interval time.Duration
		within   time.Duration
	}{
		{1, time.Second, 0}, {100, time.Second, 0}, {101, time.Second, time.Second}, {2000, time.Second, time.Second},
		{10_000, time.Second, 5 * time.Second}, {10_000, 10 * time.Second, 10 * time.Second}, {10_000, 100 * time.Millisecond, 5 * time.Second},
	} {
		began := time.Now()
		first := newLoop(t.Context(), New(Options{Interval: tt.interval})).firstProbeTimes(tt.n)
		var last time.Duration
		for range tt.n {
			last = max(last, first().Sub(began))
		}
		if limit := tt.within + 50*time.Millisecond; last > limit || last < tt.within/2 {
			t.Errorf("with %d endpoints, the last is first probed after %v, want about %v", tt.n, last, tt.within)
		}
	}
}

func TestEachEndpointIsCheckedOnceAnInterval(t *testing.T) {
	inVirtualTime(t, 10, func(t *testing.T, s *testbed) {
		s.watch(s.targets...)
		const checks = 300 // This is the number for each endpoint.
		s.pass(checks * DefaultInterval)
		for i := range s.targets {
			if h := s.port(i).get(); h.requests+h.heartbeats != 2*checks+1 || h.requests < checks || h.requests > checks+1 || len(h.dials) != 1 {
				t.Errorf("endpoint %d got %d checks and %d heartbeats over %d connections, want about 300 each over 1", i, h.requests, h.heartbeats, len(h.dials))
			}
		}
	})
}

// An endpoint that misbehaves must not cost more than a few connections per second.
func TestConnectionsToAMisbehavingEndpointAreLimited(t *testing.T) {
	for _, actions := range [][]string{
		{"idle/1ns"}, {"close"}, {"hangup"}, {"accepts/1000000"}, {"raw/junk"}, {"raw/HTTP/1.1_100_X"}, {"freeze"}, {"dark"}, {"quit"}, {"nofiles"},
	} {
		for _, kind := range []fleet.ProbeKind{fleet.ProbeHTTP, fleet.ProbeTCP} {
			inVirtualTime(t, 1, func(t *testing.T, s *testbed) {
				s.targets[0].Kind = kind
				for _, action := range actions {
					s.do(0, action)
				}
				s.watch(s.targets...)
				s.pass(time.Minute)
				if n := len(s.port(0).get().dials); n > 5*61 {
					t.Errorf("%s, %v: %d dials in a minute, want at most 5 per second", kind, actions, n)
				}
				if n := s.port(0).open(); n > maxConns {
					t.Errorf("%s, %v: %d connections are open, want at most maxConns", kind, actions, n)
				}
			})
		}
	}
}

// A dial may succeed just after it was abandoned.
func TestConnectionFromAnAbandonedDialIsClosed(t *testing.T) {
	inVirtualTime(t, 1, func(t *testing.T, s *testbed) {
		l := newLoop(t.Context(), s.p)
		conn, err := s.net.dial(t.Context(), "tcp", s.targets[0].Addr.String())
		if err != nil {
			t.Fatal(err)
		}
		w := newWatcher(l, &s.targets[0], new(healthcheck.HangDetector), time.Now())
		l.dispatch(event{kind: eventConnected, watcher: w, source: &probeConn{}, conn: conn})
		if n := s.port(0).open(); n > 0 {
			t.Errorf("%d connections are open, want 0", n)
		}
	})
}

func TestEndpointsKilledTogetherAreAllMarkedDeadImmediately(t *testing.T) {
	inVirtualTime(t, 50, func(t *testing.T, s *testbed) {
		s.watch(s.targets...)
		s.pass(10 * time.Second)
		for i := range s.targets {
			s.do(i, "die")
		}
		synctest.Wait()
		for i := range s.targets {
			s.want(i, Dead)
		}
	})
}

func TestEachWatchCallReplacesTheSetOfProbedEndpoints(t *testing.T) {
	inVirtualTime(t, 3, func(t *testing.T, s *testbed) {
		s.watch(s.targets[0], s.targets[1])
		s.pass(time.Minute)
		since := s.evidence(0).Since
		drain(s.p.Changed())

		s.watch(s.targets[0], s.targets[2])
		s.want(2, Good)
		if e, ok := s.p.allEvidence()[s.targets[1].Key]; ok {
			t.Errorf("a removed target has the evidence %+v, want none", e)
		}
		if e := s.evidence(0); !e.Since.Equal(since) {
			t.Errorf("a remaining target has the evidence %+v, want its earlier verdict", e)
		}
		if n := len(s.port(0).get().dials); n != 1 {
			t.Errorf("a remaining target was dialed %d times, want 1", n)
		}
		if !drain(s.p.Changed()) {
			t.Error("Changed was not signalled after the targets changed")
		}

		requests := s.port(1).get().requests
		s.do(1, "die")
		s.pass(time.Minute)
		if n := s.port(1).get().requests; n != requests {
			t.Errorf("a removed target was checked %d more times, want 0", n-requests)
		}
		if len(s.p.allEvidence()) != 2 {
			t.Errorf("the evidence is %v, want 2 entries", s.p.allEvidence())
		}

		s.watch(s.targets[1]) // The process died while it was not watched.
		s.want(1, Dead)
		drain(s.p.Changed())
		s.watch()
		if !drain(s.p.Changed()) {
			t.Error("Changed was not signalled after evidence was deleted")
		}
		if len(s.p.allEvidence()) != 0 {
			t.Errorf("without targets, the evidence is %v, want none", s.p.allEvidence())
		}
	})
}

func TestTimeoutStatisticsExcludeEndpointsThatAreDownOrNoLongerProbed(t *testing.T) {
	inVirtualTime(t, 3, func(t *testing.T, s *testbed) {
		l := newLoop(t.Context(), s.p)
		want := func(all, late int) {
			t.Helper()
			if want := (timeoutCounts{total: all, timedOut: late, slow: late}); l.timeouts != want || len(l.schedule) != len(l.watched) {
				t.Errorf("the counts are %+v, want %+v; %d of %d watchers are scheduled, want all", l.timeouts, want, len(l.schedule), len(l.watched))
			}
		}
		l.setTargets(sortedTargets(s.targets))
		want(3, 0)
		for _, w := range slices.Clone(l.schedule) {
			w.lastTimeoutAt = time.Now()
			l.reschedule(w)
		}
		want(3, 3)
		l.setTargets(sortedTargets(s.targets[1:]))
		want(2, 2)
		w := l.watcherOf(s.targets[1].Key)
		w.detector.down = true
		l.reschedule(w)
		want(1, 1)
		w.detector.down = false
		l.reschedule(w)
		want(2, 1)
		s.pass(timeoutMemory + 1)
		for _, w := range slices.Clone(l.schedule) {
			l.reschedule(w)
		}
		want(2, 0)
		l.setTargets(nil)
		want(0, 0)
	})
}

// A verdict survives a change in how its endpoint is probed, until a probe has a different result.
func TestEndpointStaysMarkedUnreachableWhenItsHealthCheckPathChanges(t *testing.T) {
	inVirtualTime(t, 1, func(t *testing.T, s *testbed) {
		s.watch(s.targets...)
		s.pass(time.Minute)
		s.do(0, "freeze")
		s.pass(time.Minute)
		s.want(0, Silent)
		s.targets[0].Path = "/ready"
		s.watch(s.targets...)
		s.want(0, Silent)
		for range 10 {
			s.pass(300 * time.Millisecond)
			s.want(0, Silent)
		}
		s.do(0, "thaw")
		synctest.Wait()
		s.want(0, Good)
	})
}

func TestProberKeepsOnlyTheTargetsFromTheLastOfSeveralWatchCalls(t *testing.T) {
	inVirtualTime(t, 3, func(t *testing.T, s *testbed) {
		for i := range 3 {
			s.p.Watch(sortedTargets(s.targets[i : i+1]))
		}
		synctest.Wait()
		if e := s.p.allEvidence(); len(e) != 1 || e[s.targets[2].Key].Verdict != Good {
			t.Errorf("the evidence is %v, want only the last target, with the verdict good", e)
		}
	})
}

func TestEndpointIdentityIsConfirmedOnlyWhileResponsesCarryTheExpectedProcessID(t *testing.T) {
	inVirtualTime(t, 1, func(t *testing.T, s *testbed) {
		s.watch(s.targets...)
		for _, step := range []struct {
			action string
			want   bool
		}{{"id/me", true}, {"id/", false}, {"id/me", true}, {"id/another", false}, {"id/me", true}, {"die", false}} {
			s.do(0, step.action)
			s.pass(time.Second)
			if got := s.evidence(0).Verified; got != step.want {
				t.Errorf("after %s, Verified is %v, want the opposite", step.action, got)
			}
		}
	})
}

func TestProberSendsAnUrgentNotificationOnFailureButNotOnRecovery(t *testing.T) {
	inVirtualTime(t, 1, func(t *testing.T, s *testbed) {
		s.watch(s.targets...)
		s.pass(time.Second)
		for _, step := range []struct {
			action string
			urgent bool
		}{{"id/another", true}, {"id/me", false}, {"die", true}} {
			drain(s.p.Urgent())
			s.do(0, step.action)
			s.pass(2 * time.Second)
			if got := drain(s.p.Urgent()); got != step.urgent {
				t.Errorf("after %s, the Urgent signal is %v, want the opposite", step.action, got)
			}
		}
	})
}

func TestEndpointIsFlaggedAsTimedOutOnlyWhileItsWholeProcessIsUnresponsive(t *testing.T) {
	inVirtualTime(t, 1, func(t *testing.T, s *testbed) {
		s.watch(s.targets...)
		for _, step := range []struct {
			action string
			passes time.Duration
			want   bool
		}{
			{"freeze", time.Second + DefaultTimeout, true}, {"thaw", 0, false}, {"freeze", time.Minute, true}, {"thaw", 0, false},
			{"hang", time.Minute, false}, {"freeze", time.Minute, true}, {"die", 0, false},
		} {
			s.do(0, step.action)
			for range 10 { // Time passes in ten equal steps.
				s.pass(step.passes / 10)
			}
			if got := s.evidence(0).TimedOut; got != step.want {
				t.Errorf("after %s, TimedOut is %v, want the opposite", step.action, got)
			}
		}
	})
}

// drain consumes a pending signal from c, and reports whether there was one.
func drain(c <-chan struct{}) bool {
	select {
	case <-c:
		return true
	default:
		return false
	}
}

// Up to 100 endpoints are probed immediately, so their first round takes no time.
// Otherwise the duration is rounded up to a whole number of probe intervals.
func TestFirstProbeRoundIsLimitedTo2000EndpointsPerSecond(t *testing.T) {
	for _, tt := range []struct {
		endpoints int
		interval  time.Duration
		want      time.Duration
	}{
		{0, time.Second, 0},
		{100, time.Second, 0},
		{101, time.Second, time.Second},
		{10_000, time.Second, 5 * time.Second},
		{10_001, time.Second, 6 * time.Second},
		{10_000, 3 * time.Second, 6 * time.Second},
	} {
		if got := FirstRound(tt.endpoints, tt.interval); got != tt.want {
			t.Errorf("FirstRound(%d, %v) = %v, want %v", tt.endpoints, tt.interval, got, tt.want)
		}
	}
}
