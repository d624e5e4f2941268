package probe

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/rollcall-fleet/rollcall/internal/util/periodic"
)

const (
	pauseTickInterval = 100 * time.Millisecond
	// A gap of pauseThreshold between two ticks means that this process was paused, either because it was stopped or
	// because it got no CPU time.
	// It is many ticks long, so that ordinary scheduling delays do not count.
	pauseThreshold = 10 * pauseTickInterval
	// A tick that is late by starvationThreshold means that this process is short of CPU time.
	starvationThreshold = 100 * time.Millisecond
)

// pauseDetector detects pauses of this process by watching for late ticks of a timer. A probe that was sent before a
// pause ended proves nothing, so it must not lead to a verdict.
type pauseDetector struct {
	start        time.Time
	lastLead     atomic.Int64 // The value of wallClockLead at the last tick, in nanoseconds.
	lastTick     atomic.Int64 // Time of the last tick, in nanoseconds since start.
	lastResume   atomic.Int64 // End of the last pause, in nanoseconds since start. Zero if there was none.
	lastLateTick atomic.Int64 // Time of the last late tick, in nanoseconds since start.
}

func newPauseDetector() *pauseDetector { return &pauseDetector{start: time.Now()} }

// wallClockLead returns how much further the wall clock has advanced since start than the monotonic clock. It grows
// when the machine is suspended, which the monotonic clock does not count, and when the wall clock is set forward.
func (p *pauseDetector) wallClockLead() time.Duration {
	now := time.Now()
	// Round(0) strips the monotonic reading, so the first difference uses the wall clock.
	return now.Round(0).Sub(p.start.Round(0)) - now.Sub(p.start)
}

// sinceLastTick returns the time since the last tick, including time during which the machine was suspended.
func (p *pauseDetector) sinceLastTick(now time.Duration) time.Duration {
	return now - time.Duration(p.lastTick.Load()) + max(0, p.wallClockLead()-time.Duration(p.lastLead.Load()))
}

// begin records the first tick. It must be called before the goroutine that calls pauseDetector.run is started, because
// a pause before that goroutine is first scheduled would otherwise go unnoticed.
func (p *pauseDetector) begin() {
	p.lastTick.Store(int64(time.Since(p.start)))
	p.lastLead.Store(int64(p.wallClockLead()))
}

// run ticks until ctx is done, and calls onResume after each pause.
func (p *pauseDetector) run(ctx context.Context, onResume func()) {
	periodic.Every(ctx, pauseTickInterval, func() {
		if p.tick() {
			onResume()
		}
	})
}

// tick records a tick, and reports whether it follows a pause.
func (p *pauseDetector) tick() bool {
	now := time.Since(p.start)
	gap := p.sinceLastTick(now)
	if gap >= pauseTickInterval+starvationThreshold {
		p.lastLateTick.Store(int64(now))
	}
	wasPaused := gap >= pauseThreshold
	if wasPaused {
		p.lastResume.Store(int64(now)) // Store this before lastTick, or pausedSince could miss the pause.
	}
	p.lastTick.Store(int64(now))
	p.lastLead.Store(int64(p.wallClockLead()))
	return wasPaused
}

// pausedSince reports whether the process was paused at any time since t, including a pause that is only just ending.
func (p *pauseDetector) pausedSince(t time.Time) bool {
	now := time.Since(p.start)
	if p.sinceLastTick(now) >= pauseThreshold {
		return true
	}
	resumed := p.lastResume.Load()
	return resumed > 0 && time.Duration(resumed) >= t.Sub(p.start)
}

// starvedSince reports whether the process was short of CPU time at any time since t.
func (p *pauseDetector) starvedSince(t time.Time) bool {
	now := time.Since(p.start)
	lateTickAt := p.lastLateTick.Load()
	isTickOverdue := p.sinceLastTick(now) >= pauseTickInterval+starvationThreshold
	wasTickLate := lateTickAt > 0 && time.Duration(lateTickAt) >= t.Sub(p.start)
	return isTickOverdue || wasTickLate
}

// resumedAt returns when the last pause ended, or zero if there was none.
func (p *pauseDetector) resumedAt() time.Time {
	resumed := p.lastResume.Load()
	if resumed == 0 {
		return time.Time{}
	}
	return p.start.Add(time.Duration(resumed))
}
