package main

import (
	"context"
	"fmt"
	"syscall"
	"time"

	"github.com/rollcall-fleet/rollcall/e2e/harness/testfleet"
	"github.com/rollcall-fleet/rollcall/internal/localfleet"
	"github.com/rollcall-fleet/rollcall/internal/util/backoff"
)

const (
	stepTimeout  = time.Minute
	pollInterval = 100 * time.Millisecond
	restTime     = 15 * time.Second

	replacements    = 90
	replaceInterval = time.Second / 3
	requestRate     = 100 // Per second.

	// aftermathTime is how long the survivors are watched after the others were removed.
	aftermathTime = 10 * time.Second
)

// measure runs the steps, until one of them does not finish.
func (f *fleet) measure(ctx context.Context) error {
	for _, s := range []struct {
		name string
		run  func(*step, context.Context) (result string, err error)
	}{
		{"Start at once", (*step).startAtOnce},
		{"Rest", (*step).rest},
		{"Replace three a second", (*step).replace},
		{"Kill half", (*step).killHalf},
	} {
		current := &step{fleet: f, began: time.Now()}
		stepCtx, cancel := context.WithTimeout(ctx, stepTimeout)
		result, err := s.run(current, stepCtx)
		cancel()
		if err != nil {
			printRow(s.name, "not finished after %s: %d of %d running upstreams and %d others were served",
				current.elapsed(), current.last.served, len(f.running), current.last.stale)
			return fmt.Errorf("the step %q did not finish: %w", s.name, err)
		}
		printRow(s.name, "%s; %d running upstreams were removed", result, current.removed)
		if current.removed > 0 {
			f.faults = append(f.faults, fmt.Errorf("the step %q removed running upstreams", s.name))
		}
	}
	return nil
}

// step holds the observations of one step.
type step struct {
	*fleet
	began   time.Time
	last    census
	removed int // The sum over all censuses.
}

func (s *step) elapsed() string { return fmt.Sprintf("%.1f s", time.Since(s.began).Seconds()) }

// watchUntil takes censuses until isDone returns true after one of them, or ctx is done.
func (s *step) watchUntil(ctx context.Context, isDone func() bool) error {
	for {
		c, err := s.takeCensus(ctx)
		if err == nil { // A starved server may answer too late, and is asked again.
			s.last = c
			s.removed += c.removed
			if isDone() {
				return nil
			}
		}
		if err := backoff.Sleep(ctx, pollInterval); err != nil {
			return err
		}
	}
}

// watchFor takes censuses until the step has lasted for d.
func (s *step) watchFor(ctx context.Context, d time.Duration) error {
	return s.watchUntil(ctx, func() bool { return time.Since(s.began) >= d })
}

func (s *step) servesExactlyTheRunning() bool {
	return s.last.served == len(s.running) && s.last.stale == 0
}

func (s *step) startAtOnce(ctx context.Context) (string, error) {
	for range s.size {
		if err := ctx.Err(); err != nil {
			return "", err
		}
		if err := s.addUpstream(); err != nil {
			return "", err
		}
	}
	err := s.watchUntil(ctx, s.servesExactlyTheRunning)
	return "all were served after " + s.elapsed(), err
}

func (s *step) rest(ctx context.Context) (string, error) {
	err := s.watchFor(ctx, restTime)
	return "lasted " + s.elapsed(), err
}

// replace stops the oldest upstream and starts a new one, at a steady rate and without waiting for either.
func (s *step) replace(ctx context.Context) (string, error) {
	// Go's client would hide a loss by repeating a GET whose connection was closed, but it never repeats a POST.
	caller := testfleet.NewClient(s.Addresses.Listener, true).WithPost()
	defer caller.Close()
	load := localfleet.StartLoad(ctx, caller, requestRate)
	defer load.Stop()
	var stopping []*upstream
	for i := range replacements {
		if err := s.watchFor(ctx, time.Duration(i)*replaceInterval); err != nil {
			return "", err
		}
		oldest := s.running[0]
		s.running, stopping = s.running[1:], append(stopping, oldest)
		if err := oldest.Signal(syscall.SIGTERM); err != nil {
			return "", err
		}
		if err := s.addUpstream(); err != nil {
			return "", err
		}
	}
	if err := s.watchUntil(ctx, s.servesExactlyTheRunning); err != nil {
		return "", err
	}
	for _, u := range stopping {
		if err := u.Wait(ctx); err != nil {
			return "", err
		}
	}
	answers := load.Stop()
	lost := answers.Failed()
	if len(lost) > 0 {
		s.faults = append(s.faults, fmt.Errorf("requests were lost, the first: %w", lost[0].Failure()))
	}
	return fmt.Sprintf("%d of %d requests were lost, and %d not sent, in %d replacements",
		len(lost), len(answers), load.Skipped.Load(), replacements), nil
}

func (s *step) killHalf(ctx context.Context) (string, error) {
	victims := s.running[:len(s.running)/2]
	s.running = s.running[len(victims):]
	for _, u := range victims {
		if err := u.Signal(syscall.SIGKILL); err != nil {
			return "", err
		}
	}
	if err := s.watchUntil(ctx, s.servesExactlyTheRunning); err != nil {
		return "", err
	}
	result := fmt.Sprintf("all %d were removed after %s", len(victims), s.elapsed())
	end := time.Now().Add(aftermathTime)
	return result, s.watchUntil(ctx, func() bool { return time.Now().After(end) && s.servesExactlyTheRunning() })
}
