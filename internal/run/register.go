package run

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/rollcall-fleet/rollcall/internal/sys/systemd"
)

// Register registers the endpoint of an already running program once its health check passes, and publishes its health
// until ctx is done. It then drains, leaves the gossip pool and returns nil. Inside a program started by Run, it drains
// as soon as Run does, while the program is still serving.
//
// It returns an error if no check passes within StartTimeout, or if the registration cannot be made or later fails.
func Register(ctx context.Context, e Endpoint) error {
	if err := e.prepare(); err != nil {
		return err
	}
	parent := connectToParent(e.Logger)
	defer parent.release()
	return e.monitor(ctx, &membership{endpoint: &e, register: e.register}, parent)
}

// Check validates e as Register would, without running a health check.
func (e Endpoint) Check() error { return e.prepare() }

// monitor is the main loop of Register.
func (e *Endpoint) monitor(ctx context.Context, m *membership, parent *parentRun) (err error) {
	m.allowRestartAfterJoin(ctx)
	e.Manager.extendStartTimeout(e.StartTimeout)
	checksCtx, cancelChecks := context.WithCancel(ctx)
	results, checksDone := make(chan error), make(chan struct{})
	go func() {
		defer close(checksDone)
		e.runChecks(checksCtx, results, m.checkingServers, "--address")
	}()
	defer func() {
		cancelChecks()
		<-checksDone
		err = errors.Join(err, m.leave())
	}()
	startTimer := time.NewTimer(e.StartTimeout)
	defer startTimer.Stop()
	watchdog, stopWatchdog := e.Manager.WatchdogTicker()
	defer stopWatchdog()
	var health healthTracker
	last := errNoResultYet
	for {
		select {
		case result := <-results:
			last = result
			if result == nil {
				startTimer.Stop()
			}
			if health.observe(time.Now(), result) {
				if err := m.update(context.WithoutCancel(ctx), health.Verdict, result); err != nil {
					return err
				}
			}
		case <-startTimer.C:
			return fmt.Errorf("the health check has not passed within %s: %w", e.StartTimeout, withStartAdvice(last, false))
		case err := <-m.failed():
			return err
		case <-watchdog:
			e.Manager.Notify(systemd.Alive)
		case <-ctx.Done():
			e.Manager.Notify(systemd.Stopping)
			m.drain(context.WithoutCancel(ctx), registration.Drain)
			return nil
		case <-parent.drainRequested:
			m.drain(ctx, registration.Drain) // If ctx is cancelled, the program is already being stopped.
			parent.release()
			// Keep running, because the program's script may treat an early exit as a failure or restart this command.
			<-ctx.Done()
			return nil
		}
	}
}
