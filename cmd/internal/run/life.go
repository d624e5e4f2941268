package run

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"syscall"
	"time"

	"github.com/rollcall-fleet/rollcall/fleet"
	"github.com/rollcall-fleet/rollcall/internal/sys/systemd"
)

// shutdownPhase is how far stopping the program has progressed. It only moves forward.
type phase int

const (
	serving  phase = iota // Starting or running normally.
	draining              // Still running, but Envoys have been told to send no new requests.
	ending                // SIGTERM has been sent.
	killed                // SIGKILL has been sent.
)

// attempt is one run of the program, from start to exit. Each restart is a new attempt. Only the supervisor's goroutine
// uses it.
type life struct {
	*supervisor
	process

	phase  phase
	health tally
	last   error     // Result of the latest health check.
	passed time.Time // When a check first passed, or zero if none has.
	hung   bool      // Whether the start timed out and the program should be restarted.
	fault  error     // If set, the reason why the program was stopped and will not be restarted.

	// startTimer limits the time until the first check passes, and killTimer the time from SIGTERM to SIGKILL.
	starting, patience *time.Timer
	drain              func()        // Starts the drain in the background.
	drained            chan struct{} // Closed when the drain has finished.
	unwatch            func()        // Cancels the health checks and the drain.
}

// run supervises the program until it exits. Cancelling ctx starts a graceful shutdown.
func (l *life) run(ctx context.Context) exit {
	watched, unwatch := context.WithCancel(context.WithoutCancel(ctx))
	var helpers sync.WaitGroup
	defer helpers.Wait()
	defer unwatch()
	results := make(chan error)
	helpers.Go(func() { l.opts.watch(watched, results, l.servers) })
	l.drained, l.unwatch = make(chan struct{}), unwatch
	l.drain = func() {
		helpers.Go(func() {
			defer close(l.drained)
			l.drainAll(watched)
		})
	}

	l.starting, l.patience = time.NewTimer(l.opts.StartTimeout), time.NewTimer(l.opts.StopTimeout)
	l.patience.Stop() // advance starts it when it sends SIGTERM.
	defer l.starting.Stop()
	defer l.patience.Stop()
	for stop := ctx.Done(); ; {
		select {
		case ended := <-l.done():
			// Publish before cleaning up, so that Envoys learn of the exit as early as possible.
			l.publish(fleet.Unhealthy)
			return ended
		case <-stop:
			stop = nil
			l.advance(draining)
		case sig := <-l.opts.Signals:
			if l.countStop(sig) {
				l.advance(min(phase(l.stops), killed))
			} else {
				l.signal(sig)
			}
		case err := <-results:
			l.observe(watched, err)
		case <-l.starting.C:
			l.startTimedOut()
		case err := <-l.failed():
			l.fail(err)
		case <-l.beat:
			l.opts.Manager.Tell(systemd.Alive)
		case <-l.drained:
			l.drained = nil
			l.advance(ending)
		case <-l.patience.C:
			l.advance(killed)
		}
	}
}

// advance moves to a later phase. It does nothing if that phase has already been reached.
func (l *life) advance(to phase) {
	if to <= l.phase {
		return
	}
	l.phase = to
	l.starting.Stop()
	// A hung program is only being restarted. If systemd were told that the service is stopping, it would soon kill
	// this process too.
	if !l.hung {
		l.opts.Manager.Tell(systemd.Stopping, systemd.Extend(l.opts.StopTimeout+morePatience))
	}
	switch {
	case to == draining:
		l.drain()
	case to == ending:
		l.unwatch()
		l.opts.Logger.Info("stopping the program", "pid", l.pid())
		l.signal(syscall.SIGTERM)
		l.patience.Reset(l.opts.StopTimeout)
	case to == killed:
		l.unwatch()
		l.opts.Logger.Warn("program is still running: killing it", "pid", l.pid())
		l.kill()
	}
}

// observe records a check result and publishes any change of health.
func (l *life) observe(ctx context.Context, result error) {
	if l.phase != serving {
		return
	}
	l.last = result
	if !l.health.observe(result) {
		return
	}
	if l.passed.IsZero() {
		l.passed = time.Now()
		l.starting.Stop()
	}
	if err := l.update(ctx, l.health.health, result); err != nil {
		l.fail(err)
	}
}

func (l *life) startTimedOut() {
	err := fmt.Errorf("the health check has not passed within %s of the program's start: %w", l.opts.StartTimeout, l.last)
	if l.opts.RestartOnFailure && l.member != nil {
		l.opts.Logger.Warn("program did not become healthy in time: restarting it", "err", err)
		l.hung = true
	} else {
		l.fault = err
	}
	l.advance(ending)
}

func (l *life) fail(err error) {
	l.fault = err
	l.advance(ending)
}

// daemonizeWindow is how long a program that daemonizes may appear healthy before its first process exits, because the
// daemon can respond before that exit.
const endsAtOnce = time.Second

// hasDaemonized reports whether the program exited successfully but left a server running in the background, which
// would never be registered. After daemonizeWindow, a leftover process only counts as a server if the port still
// accepts connections.
func (l *life) inBackground(ctx context.Context, ended exit) bool {
	atOnce := l.healthyFor() < endsAtOnce
	return l.phase == serving && ended.code == 0 && l.left() != 0 && (atOnce || l.free(ctx) != nil)
}

// daemonizedError tells the user to run the program in the foreground. It mentions any leftover process, because that
// may still hold the port.
func (l *life) errBackground() error {
	err := errors.New(`the program went to the background, where rollcall run cannot follow it: run it in the foreground, as with nginx -g "daemon off;"`)
	if pid := l.left(); pid != 0 {
		err = fmt.Errorf("%w; process %d still runs: stop it first", err, pid)
	}
	return err
}

// shouldRestart reports whether to start the program again.
func (l *life) restarts(ctx context.Context, ended exit) bool {
	byItself := l.phase == serving && ended.code != 0
	return l.opts.RestartOnFailure && (byItself || l.hung) && l.fault == nil && !l.stopping(ctx)
}

func (l *life) healthyFor() time.Duration {
	if l.passed.IsZero() {
		return 0
	}
	return time.Since(l.passed)
}
