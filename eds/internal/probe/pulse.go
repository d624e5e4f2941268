package probe

import (
	"context"
	"sync/atomic"
	"time"
)

const (
	beatEvery = 100 * time.Millisecond
	// A gap of pauseThreshold between two ticks means that this process was paused, either because it was stopped or
	// because it got no CPU time.
	beatLate = time.Second
	// A tick that is late by starvationThreshold means that this process is short of CPU time.
	beatSlow = 100 * time.Millisecond
)

// pauseDetector detects pauses of this process by watching for late ticks of a timer. A probe that was sent before a
// pause ended proves nothing, so it must not lead to a verdict.
type pulse struct {
	start time.Time
	ahead atomic.Int64 // The value of wallClockLead at the last tick, in nanoseconds.
	last  atomic.Int64 // Time of the last tick, in nanoseconds since start.
	woke  atomic.Int64 // End of the last pause, in nanoseconds since start. Zero if there was none.
	slow  atomic.Int64 // Time of the last late tick, in nanoseconds since start.
}

func newPulse() *pulse { return &pulse{start: time.Now()} }

// wallClockLead returns how much further the wall clock has advanced since start than the monotonic clock. It grows
// when the machine is suspended, which the monotonic clock does not count, and when the wall clock is set forward.
func (p *pulse) lead() time.Duration {
	now := time.Now()
	return now.Round(0).Sub(p.start.Round(0)) - now.Sub(p.start)
}

// sinceLastTick returns the time since the last tick, including time during which the machine was suspended.
func (p *pulse) since(now time.Duration) time.Duration {
	return now - time.Duration(p.last.Load()) + max(0, p.lead()-time.Duration(p.ahead.Load()))
}

// begin records the first tick. It must be called before the goroutine of run is started, because a pause before that
// goroutine is first scheduled would otherwise go unnoticed.
func (p *pulse) begin() {
	p.last.Store(int64(time.Since(p.start)))
	p.ahead.Store(int64(p.lead()))
}

// run ticks until ctx is done, and calls onResume after each pause.
func (p *pulse) run(ctx context.Context, onWake func()) {
	tick := time.NewTicker(beatEvery)
	defer tick.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
			if p.beat() {
				onWake()
			}
		}
	}
}

// tick records a tick, and reports whether it follows a pause.
func (p *pulse) beat() bool {
	now := time.Since(p.start)
	since := p.since(now)
	if since >= beatEvery+beatSlow {
		p.slow.Store(int64(now))
	}
	late := since >= beatLate
	if late {
		p.woke.Store(int64(now)) // Store this before lastTick, or pausedSince could miss the pause.
	}
	p.last.Store(int64(now))
	p.ahead.Store(int64(p.lead()))
	return late
}

// pausedSince reports whether the process was paused at any time since t, including a pause that is only just ending.
func (p *pulse) asleepSince(t time.Time) bool {
	now := time.Since(p.start)
	if p.since(now) >= beatLate {
		return true
	}
	woke := p.woke.Load()
	return woke > 0 && time.Duration(woke) >= t.Sub(p.start)
}

// starvedSince reports whether the process was short of CPU time at any time since t.
func (p *pulse) slowSince(t time.Time) bool {
	now, slow := time.Since(p.start), p.slow.Load()
	return p.since(now) >= beatEvery+beatSlow || slow > 0 && time.Duration(slow) >= t.Sub(p.start)
}

// resumedAt returns when the last pause ended, or zero if there was none.
func (p *pulse) wokeAt() time.Time {
	woke := p.woke.Load()
	if woke == 0 {
		return time.Time{}
	}
	return p.start.Add(time.Duration(woke))
}
