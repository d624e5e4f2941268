package eds

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"time"

	"github.com/rollcall-fleet/rollcall/internal/sys/hostos"
)

// stopTimeout is how long one component may take to stop. Each gets at least minStopTimeout, even after the overall
// deadline.
const (
	stopTimeout    = 5 * time.Second
	minStopTimeout = 100 * time.Millisecond
)

// stopper stops components in the reverse of the order in which they were added, and joins their errors. A component
// that does not stop in time is left running and reported in the error. It is not safe for concurrent use.
type stopper struct {
	logger *slog.Logger  // May be nil.
	total  time.Duration // The time limit for stopping all components.
	host   hostos.OS     // The operating system on which the components run. Their contexts carry it.
	steps  []stopStep
}

type stopStep struct {
	name    string
	timeout time.Duration
	stop    func() error
}

// add adds a component that stops within stopTimeout.
func (s *stopper) add(name string, stop func() error) { s.addWithTimeout(name, stopTimeout, stop) }

// addWithTimeout adds a component that has its own time limit for stopping.
func (s *stopper) addWithTimeout(name string, timeout time.Duration, stop func() error) {
	s.steps = append(s.steps, stopStep{name, timeout, stop})
}

// goRun starts run in a goroutine. At shutdown, its context is cancelled and run must return.
func (s *stopper) goRun(name string, run func(context.Context)) {
	ctx, cancel := context.WithCancel(s.host.Context(context.Background()))
	done := make(chan struct{})
	go func() {
		defer close(done)
		run(ctx)
	}()
	// The extra second lets a server's own shutdown timeout fire first.
	s.addWithTimeout(name, stopTimeout+time.Second, func() error {
		cancel()
		<-done
		return nil
	})
}

// goServe is like goRun for a function that can fail. Its error is sent on the given channel, and is not returned by
// stopper.stop. If the channel is full, the error is dropped, because an earlier failure is already shutting the server
// down.
func (s *stopper) goServe(name string, failed chan<- error, serve func(context.Context) error) {
	s.goRun(name, func(ctx context.Context) {
		if err := serve(ctx); err != nil {
			select {
			case failed <- err:
			default:
			}
		}
	})
}

// stop stops all components within the total time limit.
func (s *stopper) stop() error {
	deadline := time.Now().Add(s.total)
	var errs []error
	for _, step := range slices.Backward(s.steps) {
		errs = append(errs, s.stopComponent(step, max(min(step.timeout, time.Until(deadline)), minStopTimeout)))
	}
	s.steps = nil
	return errors.Join(errs...)
}

// stopComponent stops one component, and waits for it for at most timeout.
func (s *stopper) stopComponent(step stopStep, timeout time.Duration) error {
	done := make(chan error, 1)
	go func() { done <- step.stop() }() // If the component hangs, this goroutine leaks until the process exits.
	timer := time.NewTimer(timeout)
	defer timer.Stop()
	select {
	case err := <-done:
		return err
	case <-timer.C:
		if s.logger != nil {
			s.logger.Warn("part of the server did not stop in time; continuing without it",
				"part", step.name, "after", timeout)
		}
		return fmt.Errorf("%s did not stop within %s", step.name, timeout.Round(time.Millisecond))
	}
}
