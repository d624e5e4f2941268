// Package shutdown owns the goroutines and resources of an EDS server's components, and stops them within a time limit.
package shutdown

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"time"

	"github.com/rollcall-fleet/rollcall/internal/sys/hostos"
)

// ComponentTimeout is how long one component may take to stop. Each gets at least minTimeout, even after the
// overall deadline.
const (
	ComponentTimeout = 5 * time.Second
	minTimeout       = 100 * time.Millisecond
)

// Stopper stops components in the reverse of the order in which they were added, and joins their errors. A component
// that does not stop in time is left running and reported in the error. It is not safe for concurrent use.
type Stopper struct {
	Logger  *slog.Logger  // May be nil.
	Timeout time.Duration // The time limit for stopping all components.
	Host    hostos.OS     // The operating system on which the components run. Their contexts carry it.
	steps   []stopStep
}

type stopStep struct {
	name    string
	timeout time.Duration
	stop    func() error
}

// Add adds a component that stops within ComponentTimeout.
func (s *Stopper) Add(name string, stop func() error) { s.AddWithTimeout(name, ComponentTimeout, stop) }

// AddWithTimeout adds a component that has its own time limit for stopping.
func (s *Stopper) AddWithTimeout(name string, timeout time.Duration, stop func() error) {
	s.steps = append(s.steps, stopStep{name, timeout, stop})
}

// Go starts run in a goroutine. At shutdown, its context is cancelled and run must return.
func (s *Stopper) Go(name string, run func(context.Context)) {
	ctx, cancel := context.WithCancel(s.Host.Context(context.Background()))
	done := make(chan struct{})
	go func() {
		defer close(done)
		run(ctx)
	}()
	// The extra second lets a server's own shutdown timeout fire first.
	s.AddWithTimeout(name, ComponentTimeout+time.Second, func() error {
		cancel()
		<-done
		return nil
	})
}

// GoServe is like Go for a function that can fail. Its error is sent on the given channel, and is not returned by
// Stop. If the channel is full, the error is dropped, because an earlier failure is already shutting the server
// down.
func (s *Stopper) GoServe(name string, failed chan<- error, serve func(context.Context) error) {
	s.Go(name, func(ctx context.Context) {
		if err := serve(ctx); err != nil {
			select {
			case failed <- err:
			default:
			}
		}
	})
}

// Stop stops all components within the total time limit.
func (s *Stopper) Stop() error {
	deadline := time.Now().Add(s.Timeout)
	var errs []error
	for _, step := range slices.Backward(s.steps) {
		errs = append(errs, s.stopComponent(step, max(min(step.timeout, time.Until(deadline)), minTimeout)))
	}
	s.steps = nil
	return errors.Join(errs...)
}

// stopComponent stops one component, and waits for it for at most timeout.
func (s *Stopper) stopComponent(step stopStep, timeout time.Duration) error {
	done := make(chan error, 1)
	go func() { done <- step.stop() }() // If the component hangs, this goroutine leaks until the process exits.
	timer := time.NewTimer(timeout)
	defer timer.Stop()
	select {
	case err := <-done:
		return err
	case <-timer.C:
		if s.Logger != nil {
			s.Logger.Warn("part of the server did not stop in time; continuing without it",
				"part", step.name, "after", timeout)
		}
		return fmt.Errorf("%s did not stop within %s", step.name, timeout.Round(time.Millisecond))
	}
}
