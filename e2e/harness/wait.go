package harness

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/rollcall-fleet/rollcall/e2e/harness/must"
	"github.com/rollcall-fleet/rollcall/internal/localfleet"
)

// Timeout limits waits for steps that take a few seconds at most on an idle machine. On a busy machine, the slowest
// steps have taken more than 40 s.
const Timeout = time.Minute

// Context returns a context for one step of a test. It times out after [Timeout].
func Context(t *testing.T) context.Context {
	t.Helper()
	return ContextFor(t, Timeout)
}

// ContextFor is like [Context], but times out after d.
func ContextFor(t *testing.T, d time.Duration) context.Context {
	t.Helper()
	schedule.slotOf(t) // Every fixture comes through here, so this catches a test that bypasses the scheduler.
	ctx, cancel := context.WithTimeout(t.Context(), d)
	t.Cleanup(cancel)
	return ctx
}

// Eventually repeats check until it returns nil. After [Timeout], it fails the test with check's last error.
func Eventually(t *testing.T, check func(context.Context) error) {
	t.Helper()
	must.NoError(t, localfleet.Eventually(Context(t), check))
}

// Eventually is like the function [Eventually], and names what the test was waiting for if it fails.
func (h *Fleet) Eventually(what string, check func(context.Context) error) {
	h.T.Helper()
	if err := localfleet.Eventually(Context(h.T), check); err != nil {
		h.T.Fatalf("%s: %v", what, err)
	}
}

// Paced slows down the repetition of a check that starts processes, which costs far more CPU time than a request. It adds
// 25% of the time waited so far to each interval, between 20 and 250 ms.
func Paced(check func(context.Context) error) func(context.Context) error {
	began := time.Now()
	return func(ctx context.Context) error {
		err := check(ctx)
		if err != nil {
			select {
			case <-ctx.Done():
			case <-time.After(min(max(time.Since(began)/4, 20*time.Millisecond), 250*time.Millisecond)):
			}
		}
		return err
	}
}

// AwaitLog waits until the process has logged a text. It fails at once if the process exits without logging it.
func AwaitLog(t *testing.T, p *localfleet.Process, what string) {
	t.Helper()
	err := p.Await(Context(t), func(context.Context) error {
		if !strings.Contains(p.Log(), what) {
			return fmt.Errorf("%s has not logged %q", p.Name, what)
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
}

// AwaitLogLine waits until p has logged a line that contains each of the parts.
func (h *Fleet) AwaitLogLine(p *localfleet.Process, parts ...string) {
	h.T.Helper()
	h.Eventually(p.Name+" logs", func(context.Context) error {
		for line := range strings.Lines(p.Log()) {
			if ContainsAll(line, parts) {
				return nil
			}
		}
		return fmt.Errorf("no line with all of %q", parts)
	})
}

// ContainsAll reports whether text contains each of the parts.
func ContainsAll(text string, parts []string) bool {
	return !slices.ContainsFunc(parts, func(missing string) bool { return !strings.Contains(text, missing) })
}

// AssertContains checks that text contains each of the wanted texts.
func AssertContains(t *testing.T, text string, wanted ...string) {
	t.Helper()
	for _, want := range wanted {
		if !strings.Contains(text, want) {
			t.Errorf("%q is missing from:\n%s", want, text)
		}
	}
}
