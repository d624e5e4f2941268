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
	run := findOuter(e.Logger)
	defer run.release()
	return e.follow(ctx, &membership{endpoint: &e, register: e.register}, run)
}

// Check validates e as Register would, without running a health check.
func (e Endpoint) Check() error { return e.prepare() }

// monitor is the main loop of Register.
func (e *Endpoint) follow(ctx context.Context, p *membership, run *outer) (err error) {
	e.Manager.begin(e.StartTimeout)
	watched, unwatch := context.WithCancel(ctx)
	results, over := make(chan error), make(chan struct{})
	go func() {
		defer close(over)
		e.watch(watched, results, p.servers)
	}()
	defer func() {
		unwatch()
		<-over
		err = errors.Join(err, p.leave())
	}()
	starting := time.NewTimer(e.StartTimeout)
	defer starting.Stop()
	beat, still := e.Manager.Beat()
	defer still()
	var health tally
	last := errors.New("no health check has finished yet")
	for {
		select {
		case result := <-results:
			if last = result; result == nil {
				starting.Stop()
			}
			if health.observe(result) {
				if err := p.update(context.WithoutCancel(ctx), health.health, result); err != nil {
					return err
				}
			}
		case <-starting.C:
			return fmt.Errorf("the health check has not passed within %s: %w", e.StartTimeout, last)
		case err := <-p.failed():
			return err
		case <-beat:
			e.Manager.Tell(systemd.Alive)
		case <-ctx.Done():
			e.Manager.Tell(systemd.Stopping)
			p.drain(context.WithoutCancel(ctx))
			return nil
		case <-run.asked:
			p.drain(ctx) // If ctx is cancelled, the program is already being stopped.
			run.release()
			// Keep running, because the program's script may treat an early exit as a failure or restart this command.
			<-ctx.Done()
			return nil
		}
	}
}
