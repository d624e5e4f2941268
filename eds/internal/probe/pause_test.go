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

	"github.com/rollcall-fleet/rollcall/internal/healthcheck"
)

func TestPauseDetectorReportsALateTickAsAPause(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newPauseDetector()
		time.Sleep(pauseThreshold / 2)
		if asked := time.Now(); p.tick() || p.pausedSince(asked) {
			t.Error("a delay of half the threshold was reported as a pause")
		}
		before := time.Now()
		time.Sleep(pauseThreshold)
		if !p.pausedSince(time.Now()) {
			t.Error("no pause was reported while the tick was overdue")
		}
		if !p.tick() || !p.pausedSince(before) {
			t.Error("a late tick was not reported as a pause")
		}
		if at := p.resumedAt(); !at.Equal(time.Now()) {
			t.Errorf("resumedAt returned %v, want the current time", at)
		}
		time.Sleep(pauseTickInterval)
		if p.tick() || p.pausedSince(time.Now()) {
			t.Error("a pause is still reported after a punctual tick")
		}
		if !p.pausedSince(before) {
			t.Error("pausedSince returned false for a time before the pause, want true")
		}
	})
}

// The monotonic clock stops while the machine is suspended, so only the wall clock shows the pause.
func TestPauseDetectorReportsASuspendedMachine(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newPauseDetector()
		time.Sleep(pauseTickInterval)
		p.tick()
		p.lastLead.Add(-int64(pauseThreshold)) // The wall clock jumps ahead by a second.
		if !p.pausedSince(time.Now()) || !p.tick() {
			t.Error("a forward jump of the wall clock was not reported as a pause")
		}
		time.Sleep(pauseTickInterval)
		p.lastLead.Add(int64(pauseThreshold)) // The wall clock is set back.
		if p.tick() {
			t.Error("setting the clock back was reported as a pause")
		}
	})
}

func TestDelayBeforeTheProberStartsIsNotReportedAsAProcessPause(t *testing.T) {
	inVirtualTime(t, 1, func(t *testing.T, s *testbed) {
		p := New(Options{Dial: s.net.dial})
		time.Sleep(time.Minute)
		go p.Run(t.Context())
		s.pass(time.Second)
		if !p.ResumedAt().IsZero() || drain(p.Changed()) {
			t.Errorf("ResumedAt returned %v, want the zero time and no signal on Changed", p.ResumedAt())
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
			t.Errorf("the pause was not reported: ResumedAt() = %v", p.ResumedAt())
		}
	})
}

// simulatePause makes it look as if this process had been paused until now.
func (s *testbed) simulatePause() {
	s.p.pauses.lastTick.Add(-int64(pauseThreshold))
}

func TestTimeoutsAreIgnoredIfTheProberWasPaused(t *testing.T) {
	inVirtualTime(t, 3, func(t *testing.T, s *testbed) {
		s.watch(s.targets...)
		s.pass(10 * time.Second)
		s.do(0, "freeze")
		s.do(1, "hang")
		for range 60 { // Every probe overlaps a pause.
			s.simulatePause()
			s.pass(400 * time.Millisecond)
		}
		if woke := s.p.ResumedAt(); time.Since(woke) > 500*time.Millisecond || !drain(s.p.Changed()) {
			t.Errorf("the prober resumed %v ago, want at most 500 ms and a signal on Changed", time.Since(woke))
		}
		for i := range s.targets {
			s.want(i, Good)
			if s.evidence(i).TimedOut {
				t.Errorf("endpoint %d has TimedOut set, want its timeouts ignored", i)
			}
		}
		s.pass(20 * time.Second)
		s.want(0, Silent)
		s.want(1, Hanging)
		s.want(2, Good)
	})
}

func TestKilledProcessIsMarkedDeadImmediatelyEvenIfTheProberWasPaused(t *testing.T) {
	inVirtualTime(t, 1, func(t *testing.T, s *testbed) {
		s.watch(s.targets...)
		s.pass(10 * time.Second)
		s.simulatePause()
		s.do(0, "die")
		synctest.Wait()
		s.want(0, Dead)
	})
}

// A witness's missing answer must not count if the prober was paused while the answer could have arrived.
func TestUnansweredPingIsIgnoredIfTheProberWasPaused(t *testing.T) {
	inVirtualTime(t, 1, func(t *testing.T, s *testbed) {
		w := newWatcher(newLoop(t.Context(), s.p), &s.targets[0], new(healthcheck.HangDetector), time.Now())
		w.detector.verdict, w.detector.timeouts, w.detector.timeoutsNeeded = Good, timeoutThreshold, timeoutThreshold
		w.inquiry = &inquiry{cancel: func() {}, kind: eventPingResult, since: time.Now()}
		s.pass(2 * pauseThreshold)
		s.simulatePause()
		w.handle(event{kind: eventPingResult, inquiry: w.inquiry, result: resultNoAnswer})
		if w.detector.verdict != Good || w.inquiry != nil {
			t.Errorf("the verdict is %q, want good with no pending inquiry", w.detector.verdict)
		}
	})
}

func TestTimerThatFiresLateIsNotCountedAsATimeout(t *testing.T) {
	inVirtualTime(t, 1, func(t *testing.T, s *testbed) {
		s.port(0).set(func(h *host) { h.partitioned = true })
		go s.p.pauses.run(t.Context(), func() {})
		w := newWatcher(newLoop(t.Context(), s.p), &s.targets[0], new(healthcheck.HangDetector), time.Now().Add(time.Hour))
		w.probe(time.Now())
		for range 10 {
			s.pass(DefaultTimeout + maxTimerDelay + 1)
			w.onTimer(time.Now())
		}
		if w.detector.timeouts > 0 || w.probed {
			t.Errorf("got %d timeouts, want 0 and no completed probe", w.detector.timeouts)
		}
		s.pass(DefaultTimeout + maxTimerDelay)
		w.onTimer(time.Now())
		if w.detector.timeouts != 1 {
			t.Errorf("got %d timeouts, want 1", w.detector.timeouts)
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

func TestMissedWriteDeadlineIsNotCountedAsAFailedCheck(t *testing.T) {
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
