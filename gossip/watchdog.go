package gossip

import (
	"context"
	"errors"
	"time"
)

// ErrWedged means that memberlist has deadlocked. The pool is no longer usable, although it may still appear alive to
// other members. The process should exit.
var ErrWedged = errors.New("memberlist has deadlocked: this process receives nothing from the pool: start it again")

// watchdog detects that a check function hangs. It counts ticks instead of elapsed time, so that a paused process,
// which gets one tick for the whole pause, is not mistaken for a deadlocked one.
type watchdog struct {
	check    func() // Returns immediately unless there is a deadlock.
	interval time.Duration
	maxTicks int // Number of ticks that one check may take.
}

const (
	watchdogInterval = time.Second
	watchdogMaxTicks = 10
)

// run calls the check function once per interval. It returns true when a call hangs, or false when ctx is done.
func (w watchdog) run(ctx context.Context) bool {
	tick := time.NewTicker(w.interval)
	defer tick.Stop()
	for {
		done := make(chan struct{})
		go func() { // This goroutine leaks if check never returns.
			defer close(done)
			w.check()
		}()
		for waited := 0; done != nil; waited++ {
			select {
			case <-ctx.Done():
				return false
			case <-done:
				done = nil
			case <-tick.C:
				if waited == w.maxTicks {
					return true
				}
			}
		}
		select {
		case <-ctx.Done():
			return false
		case <-tick.C:
		}
	}
}

// startWatchdog runs w in the background, and marks the pool as wedged (deadlocked) if it fires.
func (p *Pool) startWatchdog(w watchdog) {
	ctx, cancel := context.WithCancel(context.Background())
	p.stopWatchdog = cancel
	p.watchdogWG.Go(func() {
		if w.run(ctx) {
			close(p.wedged)
			p.failed <- ErrWedged
		}
	})
}

// Failed returns a channel that receives [ErrWedged] once, about ten seconds after memberlist deadlocks.
func (p *Pool) Failed() <-chan error { return p.failed }

// unlessWedged runs f and returns its result. If the watchdog detects a deadlock first, it abandons f and returns
// ErrWedged.
func (p *Pool) unlessWedged(f func() error) error {
	done := make(chan error, 1)
	go func() { done <- f() }()
	select {
	case err := <-done:
		return err
	case <-p.wedged:
		return ErrWedged
	}
}
