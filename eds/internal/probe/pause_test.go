package probe

import (
	"context"
	"net"
	"os"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

func TestPulseNoticesAPause(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newPauseDetector()
		time.Sleep(pauseThreshold / 2)
		if asked := time.Now(); p.tick() || p.pausedSince(asked) {
			t.Error("half a second is no pause")
		}
		before := time.Now()
		time.Sleep(pauseThreshold)
		if !p.pausedSince(time.Now()) {
			t.Error("asleep before the late beat")
		}
		if !p.tick() || !p.pausedSince(before) {
			t.Error("a late beat went unnoticed")
		}
		if at := p.resumedAt(); !at.Equal(time.Now()) {
			t.Errorf("woke at %v", at)
		}
		time.Sleep(pauseTickInterval)
		if p.tick() || p.pausedSince(time.Now()) {
			t.Error("it is awake again")
		}
		if !p.pausedSince(before) {
			t.Error("what was asked before the pause proves nothing later either")
		}
	})
}

// The clock that counts what has passed stands still while the machine sleeps.
func TestPulseNoticesThatTheMachineSlept(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newPauseDetector()
		time.Sleep(pauseTickInterval)
		p.tick()
		p.lastLead.Add(-int64(pauseThreshold)) // the wall clock shows a second more
		if !p.pausedSince(time.Now()) || !p.tick() {
			t.Error("it went unnoticed")
		}
		time.Sleep(pauseTickInterval)
		p.lastLead.Add(int64(pauseThreshold)) // it is set back
		if p.tick() {
			t.Error("a clock that is set back is no pause")
		}
	})
}

func TestProberThatIsStartedLateDidNotSleep(t *testing.T) {
	inVirtualTime(t, 1, func(t *testing.T, s *testbed) {
		p := New(Options{Dial: s.net.dial})
		time.Sleep(time.Minute)
		go p.Run(t.Context())
		s.pass(time.Second)
		if !p.ResumedAt().IsZero() || drain(p.Changed()) {
			t.Errorf("woke at %v", p.ResumedAt())
		}
	})
}

// hookedContext calls onDone whenever a goroutine asks for its Done channel.
type hookedContext struct {
	context.Context
	onDone func()
}

func (c hookedContext) Done() <-chan struct{} {
	c.onDone()
	return c.Context.Done()
}

// The pause is injected when the prober's loop enters its first select. These tests run with GOMAXPROCS=1, so
// the pause detector's goroutine has not been scheduled at that point.
func TestPauseRightAfterTheProberStartsIsNoticed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := New(Options{})
		started := time.Now()
		pause := sync.OnceFunc(func() { p.pauses.lastTick.Add(-int64(pauseThreshold)) })
		go p.Run(hookedContext{t.Context(), pause})
		time.Sleep(pauseTickInterval)
		synctest.Wait()
		if p.ResumedAt().IsZero() || !p.PausedSince(started) || !drain(p.Changed()) {
			t.Errorf("the pause was not reported: Woke() = %v", p.ResumedAt())
		}
	})
}

// sleep makes it look as if the process had been paused until now.
func (s *testbed) sleep() {
	s.p.pauses.lastTick.Add(-int64(pauseThreshold))
}

func TestNoVerdictAfterAPause(t *testing.T) {
	inVirtualTime(t, 3, func(t *testing.T, s *testbed) {
		s.watch(s.targets...)
		s.pass(10 * time.Second)
		s.do(0, "freeze")
		s.do(1, "hang")
		for range 60 { // a pause in each probe
			s.sleep()
			s.pass(400 * time.Millisecond)
		}
		if woke := s.p.ResumedAt(); time.Since(woke) > 500*time.Millisecond || !drain(s.p.Changed()) {
			t.Errorf("woke %v ago", time.Since(woke))
		}
		for i := range s.targets {
			s.want(i, Good)
			if s.evidence(i).TimedOut {
				t.Errorf("host %d is late", i)
			}
		}
		s.pass(20 * time.Second)
		s.want(0, Silent)
		s.want(1, Hanging)
		s.want(2, Good)
	})
}

func TestProofHoldsAlsoAfterSleep(t *testing.T) {
	inVirtualTime(t, 1, func(t *testing.T, s *testbed) {
		s.watch(s.targets...)
		s.pass(10 * time.Second)
		s.sleep()
		s.do(0, "die")
		synctest.Wait()
		s.want(0, Dead)
	})
}

// A witness's missing answer must not count if the prober was paused while the answer could have arrived.
func TestAnswerMissedDuringAPauseIsNoSilence(t *testing.T) {
	inVirtualTime(t, 1, func(t *testing.T, s *testbed) {
		w := newWatcher(newLoop(t.Context(), s.p), &s.targets[0], time.Now())
		w.detector.verdict, w.detector.timeouts, w.detector.timeoutsNeeded = Good, timeoutThreshold, timeoutThreshold
		w.inquiry = &inquiry{cancel: func() {}, kind: eventPingResult, since: time.Now()}
		s.pass(2 * pauseThreshold)
		s.sleep()
		w.handle(event{kind: eventPingResult, inquiry: w.inquiry, result: resultNoAnswer})
		if w.detector.verdict != Good || w.inquiry != nil {
			t.Errorf("%q", w.detector.verdict)
		}
	})
}

func TestTimerThatIsLateCountsForNothing(t *testing.T) {
	inVirtualTime(t, 1, func(t *testing.T, s *testbed) {
		s.port(0).set(func(h *host) { h.dark = true })
		go s.p.pauses.run(t.Context(), func() {})
		w := newWatcher(newLoop(t.Context(), s.p), &s.targets[0], time.Now().Add(time.Hour))
		w.probe(time.Now())
		for range 10 {
			s.pass(DefaultTimeout + maxTimerDelay + 1)
			w.onTimer(time.Now())
		}
		if w.detector.timeouts > 0 || w.probed {
			t.Errorf("%d time-outs", w.detector.timeouts)
		}
		s.pass(DefaultTimeout + maxTimerDelay)
		w.onTimer(time.Now())
		if w.detector.timeouts != 1 {
			t.Errorf("%d time-outs, want 1", w.detector.timeouts)
		}
	})
}

// pausedWriter fails its writes while paused is set, as a connection does whose deadline passed during a pause.
type pausedWriter struct {
	net.Conn
	paused *atomic.Bool
}

func (c pausedWriter) Write(b []byte) (int, error) {
	if c.paused.Load() {
		return 0, os.ErrDeadlineExceeded
	}
	return c.Conn.Write(b)
}

func TestRequestThatMissedItsWriteDeadlineIsNoFailedCheck(t *testing.T) {
	for name, isThirdParty := range map[string]bool{"keep-alive": false, "one connection per check": true} {
		t.Run(name, func(t *testing.T) {
			inVirtualTime(t, 1, func(t *testing.T, s *testbed) {
				var paused atomic.Bool
				s.p.opts.Dial = func(ctx context.Context, network, addr string) (net.Conn, error) {
					conn, err := s.net.dial(ctx, network, addr)
					if err != nil {
						return nil, err
					}
					return pausedWriter{conn, &paused}, nil
				}
				s.targets[0].ThirdParty = isThirdParty
				s.watch(s.targets...)
				s.pass(10 * time.Second)
				paused.Store(true)
				s.pass(10 * time.Second)
				s.want(0, Good)

				paused.Store(false)
				s.do(0, "status/500")
				s.pass(10 * time.Second)
				s.want(0, Failing)
			})
		})
	}
}
