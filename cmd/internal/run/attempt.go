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
type shutdownPhase int

const (
	phaseServing     shutdownPhase = iota // Starting or running normally.
	phaseDraining                         // Still running, but Envoys have been told to send no new requests.
	phaseTerminating                      // SIGTERM has been sent.
	phaseKilled                           // SIGKILL has been sent.
)

// attempt is one run of the supervised program, from start to exit. Each restart is a new attempt. Only the
// supervisor's goroutine uses it.
//
// While the program runs, the attempt checks its health and publishes the result. A graceful shutdown drains the
// endpoint, sends SIGTERM, and sends SIGKILL if the program has not exited within StopTimeout. Each SIGTERM or SIGINT
// to this process skips ahead: the first starts the drain, the second sends SIGTERM, and the third SIGKILL.
type attempt struct {
	*supervisor
	process

	phase       shutdownPhase
	health      healthTracker
	lastResult  error     // Result of the latest health check.
	firstPassed time.Time // When a check first passed, or zero if none has.
	startHung   bool      // Whether the start timed out and the program should be restarted.
	fatalErr    error     // If set, the reason why the program was stopped and will not be restarted.

	// startTimer limits the time until the first check passes, and killTimer the time from SIGTERM to SIGKILL.
	startTimer, killTimer *time.Timer
	startDrain            func()        // Starts the drain in the background.
	drained               chan struct{} // Closed when the drain has finished.
	stopChecks            func()        // Cancels the health checks and the drain.
}

// run supervises the program until it exits. Cancelling ctx starts a graceful shutdown.
func (l *attempt) run(ctx context.Context) exitStatus {
	watched, unwatch := context.WithCancel(context.WithoutCancel(ctx))
	var helpers sync.WaitGroup
	defer helpers.Wait()
	defer unwatch()
	results := make(chan error)
	helpers.Go(func() { l.opts.runChecks(watched, results, l.checkingServers) })
	l.drained, l.stopChecks = make(chan struct{}), unwatch
	l.startDrain = func() {
		helpers.Go(func() {
			defer close(l.drained)
			l.drainAll(watched)
		})
	}

	l.startTimer, l.killTimer = time.NewTimer(l.opts.StartTimeout), time.NewTimer(l.opts.StopTimeout)
	l.killTimer.Stop() // advance starts it when it sends SIGTERM.
	defer l.startTimer.Stop()
	defer l.killTimer.Stop()
	for stop := ctx.Done(); ; {
		select {
		case status := <-l.done():
			// Publish before cleaning up, so that Envoys learn of the exit as early as possible.
			l.publish(fleet.Unhealthy)
			return status
		case <-stop:
			stop = nil
			l.advance(phaseDraining)
		case sig := <-l.opts.Signals:
			if l.countStop(sig) {
				l.advance(min(shutdownPhase(l.stopSignals), phaseKilled))
			} else {
				l.signal(sig)
			}
		case err := <-results:
			l.observe(watched, err)
		case <-l.startTimer.C:
			l.startTimedOut()
		case err := <-l.failed():
			l.fail(err)
		case <-l.watchdog:
			l.opts.Manager.Notify(systemd.Alive)
		case <-l.drained:
			l.drained = nil
			l.advance(phaseTerminating)
		case <-l.killTimer.C:
			l.advance(phaseKilled)
		}
	}
}

// advance moves to a later phase. It does nothing if that phase has already been reached.
func (l *attempt) advance(to shutdownPhase) {
	if to <= l.phase {
		return
	}
	l.phase = to
	l.startTimer.Stop()
	// A hung program is only being restarted. If systemd were told that the service is stopping, it would soon kill
	// this process too.
	if !l.startHung {
		l.opts.Manager.Notify(systemd.Stopping, systemd.ExtendTimeout(l.opts.StopTimeout+timeoutExtension))
	}
	switch {
	case to == phaseDraining:
		l.startDrain()
	case to == phaseTerminating:
		l.stopChecks()
		l.opts.Logger.Info("stopping the program", "pid", l.pid())
		l.signal(syscall.SIGTERM)
		l.killTimer.Reset(l.opts.StopTimeout)
	case to == phaseKilled:
		l.stopChecks()
		l.opts.Logger.Warn("program is still running: killing it", "pid", l.pid())
		l.kill()
	}
}

// observe records a check result and publishes any change of health.
func (l *attempt) observe(ctx context.Context, result error) {
	if l.phase != phaseServing {
		return
	}
	l.lastResult = result
	if !l.health.observe(result) {
		return
	}
	if l.firstPassed.IsZero() {
		l.firstPassed = time.Now()
		l.startTimer.Stop()
	}
	if err := l.update(ctx, l.health.health, result); err != nil {
		l.fail(err)
	}
}

func (l *attempt) startTimedOut() {
	err := fmt.Errorf("the health check has not passed within %s of the program's start: %w",
		l.opts.StartTimeout, l.lastResult)
	if l.opts.RestartOnFailure && l.member != nil {
		l.opts.Logger.Warn("program did not become healthy in time: restarting it", "err", err)
		l.startHung = true
	} else {
		l.fatalErr = err
	}
	l.advance(phaseTerminating)
}

func (l *attempt) fail(err error) {
	l.fatalErr = err
	l.advance(phaseTerminating)
}

// daemonizeWindow is how long a program that daemonizes may appear healthy before its first process exits, because the
// daemon can respond before that exit.
const daemonizeWindow = time.Second

// hasDaemonized reports whether the program exited successfully but left a server running in the background, which
// would never be registered. After daemonizeWindow, a leftover process only counts as a server if the port still
// accepts connections.
func (l *attempt) hasDaemonized(ctx context.Context, status exitStatus) bool {
	exitedEarly := l.healthyFor() < daemonizeWindow
	return l.phase == phaseServing && status.code == 0 &&
		l.leftoverPID() != 0 && (exitedEarly || l.checkAddressFree(ctx) != nil)
}

// daemonizedError tells the user to run the program in the foreground. It mentions any leftover process, because that
// may still hold the port.
func (l *attempt) daemonizedError() error {
	err := errors.New(
		`the program went to the background, where rollcall run cannot supervise it: run it in the foreground, as with nginx -g "daemon off;"`)
	if pid := l.leftoverPID(); pid != 0 {
		err = fmt.Errorf("%w; process %d still runs: stop it first", err, pid)
	}
	return err
}

// shouldRestart reports whether to start the program again.
func (l *attempt) shouldRestart(ctx context.Context, status exitStatus) bool {
	crashed := l.phase == phaseServing && status.code != 0
	return l.opts.RestartOnFailure && (crashed || l.startHung) && l.fatalErr == nil && !l.isStopping(ctx)
}

func (l *attempt) healthyFor() time.Duration {
	if l.firstPassed.IsZero() {
		return 0
	}
	return time.Since(l.firstPassed)
}
