package run

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/rollcall-fleet/rollcall/internal/sys/systemd"
)

// Register registers an endpoint of a program that is running already, once its health check
// passes, and publishes its health until ctx ends. Then it drains, leaves the pool and
// returns nil. Within a program of Run it drains as soon as that does, so that the program
// serves until then. It returns an error when no check passes within StartTimeout, when the
// endpoint cannot be registered, or when the registration fails.
func Register(ctx context.Context, e Endpoint) error {
	if err := e.prepare(); err != nil {
		return err
	}
	run := findOuter(e.Logger)
	defer run.release()
	return e.follow(ctx, &membership{endpoint: &e, register: e.register}, run)
}

// Check returns what Register would refuse before it checks the program.
func (e Endpoint) Check() error { return e.prepare() }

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
			p.drain(ctx) // the program is being stopped when it ends
			run.release()
			<-ctx.Done() // the program's script may take an earlier end for a failure, or start it again
			return nil
		}
	}
}
