package probe

import (
	"context"
	"sync/atomic"
	"time"
)

const (
	beatEvery = 100 * time.Millisecond
	// A beat later than this says that this process was paused: stopped, or
	// starved of processor time.
	beatLate = time.Second
	// One later than this says that it lacks processor time.
	beatSlow = 100 * time.Millisecond
)

// pulse notices the pauses of its own process. After a pause there is no verdict:
// what was asked before the pause ended proves nothing.
type pulse struct {
	start time.Time
	ahead atomic.Int64 // of the wall clock at the last beat, in nanoseconds since start
	last  atomic.Int64 // the last beat, in nanoseconds since start
	woke  atomic.Int64 // the end of the last pause, likewise; 0 when there was none
	slow  atomic.Int64 // the last beat that came late, likewise
}

func newPulse() *pulse { return &pulse{start: time.Now()} }

// lead is how much more the wall clock shows since start than has passed. It grows with the sleep of a
// machine, which the other clock does not count, and where the clock is set.
func (p *pulse) lead() time.Duration {
	now := time.Now()
	return now.Round(0).Sub(p.start.Round(0)) - now.Sub(p.start)
}

// since is how long ago the last beat was.
func (p *pulse) since(now time.Duration) time.Duration {
	return now - time.Duration(p.last.Load()) + max(0, p.lead()-time.Duration(p.ahead.Load()))
}

// begin records the first beat. It must be called before the goroutine of run is started, because a pause
// before that goroutine is first scheduled would otherwise go unnoticed.
func (p *pulse) begin() {
	p.last.Store(int64(time.Since(p.start)))
	p.ahead.Store(int64(p.lead()))
}

// run beats until ctx ends. onWake is called after each pause.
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

// beat reports whether it follows a pause.
func (p *pulse) beat() bool {
	now := time.Since(p.start)
	since := p.since(now)
	if since >= beatEvery+beatSlow {
		p.slow.Store(int64(now))
	}
	late := since >= beatLate
	if late {
		p.woke.Store(int64(now)) // before last, or asleepSince could miss both
	}
	p.last.Store(int64(now))
	p.ahead.Store(int64(p.lead()))
	return late
}

// asleepSince reports whether the process was paused at some time since t, or is
// only now waking up.
func (p *pulse) asleepSince(t time.Time) bool {
	now := time.Since(p.start)
	if p.since(now) >= beatLate {
		return true
	}
	woke := p.woke.Load()
	return woke > 0 && time.Duration(woke) >= t.Sub(p.start)
}

// slowSince reports whether the process lacked processor time at some time since t.
func (p *pulse) slowSince(t time.Time) bool {
	now, slow := time.Since(p.start), p.slow.Load()
	return p.since(now) >= beatEvery+beatSlow || slow > 0 && time.Duration(slow) >= t.Sub(p.start)
}

// wokeAt returns the end of the last pause; zero when there was none.
func (p *pulse) wokeAt() time.Time {
	woke := p.woke.Load()
	if woke == 0 {
		return time.Time{}
	}
	return p.start.Add(time.Duration(woke))
}
