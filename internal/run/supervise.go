package run

import (
	"context"
	"errors"
	"os"
	"sync"
	"syscall"
	"time"

	"github.com/rollcall-fleet/rollcall/internal/sys/systemd"
	"github.com/rollcall-fleet/rollcall/internal/util/backoff"
)

// The exit codes for a program that could not be run. They follow the shell convention.
const (
	exitFailed        = 1
	exitCannotExecute = 126 // The program exists but cannot be executed.
	exitNotFound      = 127
)

// process is a started program. The type program implements it, and tests use a fake.
type process interface {
	pid() int
	done() <-chan exitStatus // Receives once, when the program exits.
	signal(os.Signal)        // Signals only the program, not its group.
	kill()                   // Kills the program and its group.
	survivingOrphanPID() int // After the exit, returns a child process that is still running, or 0.
	stopGroup(patience time.Duration)
}

// supervisor is the main loop of Run. It starts the program, waits for it to exit, and restarts it with backoff if that
// is configured. The type attempt handles each single run. The registration in the gossip pool outlives the attempts,
// so a restart only changes the endpoint's health.
//
// Only the goroutine that calls run uses the supervisor.
type supervisor struct {
	// These fields do not change.
	opts             *Options
	start            func() (process, error)
	checkAddressFree func(context.Context) error // Returns an error if another process is using the address.

	membership
	nested      *nestedRegistrations // Nil if nested registrations are unavailable.
	stopSignals int                  // Number of SIGTERM and SIGINT signals received.
	watchdog    <-chan time.Time     // Ticks when systemd's watchdog needs a ping. Nil without a watchdog.
	backoff     restartBackoff

	crashes       crashHistory
	repeatCrashes <-chan time.Time // Fires when the report of crashes is due again. Nil while none are reported.
}

func (s *supervisor) run(ctx context.Context) (code int, err error) {
	s.allowRestartAfterJoin(ctx)
	s.opts.Manager.extendStartTimeout(s.opts.StartTimeout)
	if err := s.checkAddressFree(ctx); err != nil {
		return exitFailed, err
	}
	defer func() {
		if err := s.leave(); err != nil {
			// This is only logged, so that the exit code remains the program's.
			s.opts.Logger.Warn("could not leave the pool", "err", err)
		}
	}()
	for {
		p, err := s.start()
		if err != nil {
			s.recordCrash(ctx, new(attempt), exitStatus{code: startErrorCode(err)}, true)
			return startErrorCode(err), err
		}
		s.opts.Logger.Info("program started", "program", s.opts.Program[0], "pid", p.pid())
		current := &attempt{
			supervisor: s,
			process:    p,
			lastResult: errors.New("the first health check has not finished yet"),
		}
		status := current.run(ctx)
		s.recordPendingSignals()
		daemonized := current.hasDaemonized(ctx, status)
		s.cleanUp(p, status)
		if current.wasStoppedBySystemd(ctx, status) {
			s.reportKillMode(status)
		}
		if daemonized {
			current.fatalErr = current.daemonizedError()
		}
		restart := current.shouldRestart(ctx, status)
		// Every restart is reported, even after SIGINT or SIGTERM. This process was not asked to stop, so repeated
		// signals mean that something keeps killing the program.
		if restart || current.hasFailed(ctx, status) {
			s.recordCrash(ctx, current, status, !restart)
		}
		if current.fatalErr != nil {
			return exitFailed, current.fatalErr
		}
		if !restart {
			return status.code, nil
		}
		if err := s.awaitRestart(ctx, current.healthyFor()); err != nil {
			return exitFailed, err
		}
		if s.isStopping(ctx) {
			return status.code, nil
		}
		s.crashes.Restarts++
		s.reportCrashes()
	}
}

// drainAll drains the endpoint and all nested registrations in parallel.
func (s *supervisor) drainAll(ctx context.Context) {
	var others sync.WaitGroup
	defer others.Wait()
	others.Go(func() {
		bounded, cancel := context.WithTimeout(ctx, s.opts.DrainTimeout)
		defer cancel()
		if !s.nested.drain(bounded) && ctx.Err() == nil {
			s.opts.Logger.Warn("endpoints that the program registered with rollcall register have not drained: "+
				"stopping anyway", "after", s.opts.DrainTimeout)
		}
	})
	s.drain(ctx, registration.DrainApplication)
}

// cleanUp logs the program's exit and stops any processes that it left running.
func (s *supervisor) cleanUp(p process, status exitStatus) {
	s.opts.Logger.Info("program ended", "program", s.opts.Program[0], "pid", p.pid(), "with", status.text)
	p.stopGroup(s.opts.StopTimeout)
}

// addressPollInterval is how often to check whether the address has become free.
const addressPollInterval = time.Second

// awaitRestart waits for the backoff, and then until no other process uses the address. The health check would mistake
// such a process, for example a child that left the program's group, for the program. It returns early if the
// supervisor is stopping.
func (s *supervisor) awaitRestart(ctx context.Context, healthyFor time.Duration) error {
	wait := s.backoff.nextDelay(healthyFor)
	s.opts.Logger.Warn("restarting the program", "in", wait)
	for warned := false; ; wait = addressPollInterval {
		if err := s.sleep(ctx, wait); err != nil || s.isStopping(ctx) {
			return err
		}
		err := s.checkAddressFree(ctx)
		if err == nil {
			return nil
		}
		if !warned {
			s.opts.Logger.Warn("address is still in use: waiting to restart the program", "err", err)
			warned = true
		}
	}
}

func (s *supervisor) isStopping(ctx context.Context) bool {
	return s.stopSignals > 0 || ctx.Err() != nil
}

// sleep waits for d, or until the supervisor has to stop.
func (s *supervisor) sleep(ctx context.Context, d time.Duration) error {
	timer := time.NewTimer(d)
	defer timer.Stop()
	for !s.isStopping(ctx) {
		select {
		case <-timer.C:
			return nil
		case <-ctx.Done():
		case err := <-s.failed():
			return err
		case <-s.repeatCrashes:
			s.reportCrashes()
		case <-s.watchdog:
			s.opts.Manager.Notify(systemd.Alive)
		case sig := <-s.opts.Signals:
			s.recordStopSignal(sig)
		}
	}
	return nil
}

// recordStopSignal increments stopSignals if sig is a request to stop, and reports whether it was.
func (s *supervisor) recordStopSignal(sig os.Signal) bool {
	stop := sig == syscall.SIGTERM || sig == syscall.SIGINT
	if stop {
		s.stopSignals++
	}
	return stop
}

// restartBackoff is an exponential backoff that resets once the program has been healthy for long enough.
type restartBackoff struct{ previous time.Duration }

const (
	minBackoff        = time.Second
	maxBackoff        = 30 * time.Second
	backoffResetAfter = time.Minute // How long the program must stay healthy to reset the backoff.
)

func (b *restartBackoff) nextDelay(healthyFor time.Duration) time.Duration {
	if healthyFor >= backoffResetAfter {
		b.previous = 0
	}
	b.previous = backoff.Next(b.previous, minBackoff, maxBackoff)
	return b.previous
}
