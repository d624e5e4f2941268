package gossip

import (
	"context"
	"errors"
	"runtime/metrics"
	"time"
)

// ErrWedged means that memberlist has deadlocked. The pool is no longer usable, although it may still appear alive to
// other members. The process should exit.
var ErrWedged = errors.New("memberlist has deadlocked: this process receives nothing from the pool: start it again")

// watchdog detects that a check function hangs. It counts ticks instead of elapsed time, so that a paused process,
// which gets one tick for the whole pause, is not mistaken for a deadlocked one.
//
// A check also hangs while the holder of memberlist's lock waits for CPU time. The two cases differ in that a starved
// goroutine is runnable, whereas a deadlocked one is blocked. The watchdog therefore requires that the process was idle
// at several ticks during the check.
type watchdog struct {
	check    func()              // Returns immediately unless there is a deadlock.
	isBusy   func() bool         // Reports whether another goroutine is using or waiting for a CPU. Nil means never.
	onTick   func(due time.Time) // Receives the time at which each check was due. May be nil.
	interval time.Duration
	maxTicks int // Number of ticks that one check may take in an idle process.
}

const (
	watchdogInterval = time.Second
	watchdogMaxTicks = 10

	// watchdogIdleTicks is more than one because the runtime's counts of goroutines are approximate.
	watchdogIdleTicks = 3

	// watchdogMaxBusyTicks limits a check in a process that is never idle, such as an application under constant load.
	watchdogMaxBusyTicks = 120
)

func newWatchdog(check func()) watchdog {
	return watchdog{check: check, isBusy: othersNeedCPU, interval: watchdogInterval, maxTicks: watchdogMaxTicks}
}

// othersNeedCPU reports whether any goroutine besides the caller is running or runnable.
func othersNeedCPU() bool {
	samples := []metrics.Sample{
		{Name: "/sched/goroutines/running:goroutines"},
		{Name: "/sched/goroutines/runnable:goroutines"},
	}
	metrics.Read(samples)
	var n uint64
	for _, s := range samples {
		if s.Value.Kind() == metrics.KindUint64 {
			n += s.Value.Uint64()
		}
	}
	return n > 1
}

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
		if w.hangs(ctx, done, tick.C) {
			return true
		}
		select {
		case <-ctx.Done():
			return false
		case due := <-tick.C:
			if w.onTick != nil {
				w.onTick(due)
			}
		}
	}
}

// hangs waits for a check, which closes done when it returns, and reports whether the check is deadlocked.
func (w watchdog) hangs(ctx context.Context, done <-chan struct{}, ticks <-chan time.Time) bool {
	for waited, idle := 0, 0; ; waited++ {
		select {
		case <-ctx.Done():
			return false
		case <-done:
			return false
		case <-ticks:
		}
		if w.isBusy == nil || !w.isBusy() {
			idle++
		}
		hangsWhileIdle := waited >= w.maxTicks && idle >= watchdogIdleTicks
		if hangsWhileIdle || waited >= watchdogMaxBusyTicks {
			select {
			case <-done: // The check returned while this goroutine was waiting for a CPU.
				return false
			default:
				return true
			}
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

// Failed returns a channel that receives [ErrWedged] once, about ten seconds after memberlist deadlocks. In a process
// that is never idle it takes two minutes, because a lack of CPU time looks the same until then.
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
