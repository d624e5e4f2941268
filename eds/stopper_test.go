package eds

import (
	"context"
	"errors"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

func TestComponentsStopInReverseOrder(t *testing.T) {
	var s stopper
	var order []string
	for _, name := range []string{"first", "second"} {
		s.add(name, func() error { order = append(order, name); return errors.New(name) })
	}
	err := s.stop()
	if !slices.Equal(order, []string{"second", "first"}) || err.Error() != "second\nfirst" {
		t.Errorf("the order is %v and the error is %v, want second before first in both", order, err)
	}
	if err := s.stop(); err != nil {
		t.Errorf("stopping again returned %v, want nil", err)
	}
}

func TestHungComponentDelaysShutdownOnlyUntilTheTimeout(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		release := make(chan struct{})
		defer close(release)
		hang := func() error { <-release; return nil }
		s := stopper{total: DefaultOptions().ShutdownTimeout}
		closed := false
		s.add("files", func() error { closed = true; return nil })
		s.addWithTimeout("pool", leaveTimeout, hang)
		for range 6 {
			s.add("database", hang)
		}
		s.goRun("loop", func(context.Context) { <-release })
		began := time.Now()
		err := s.stop()
		if took := time.Since(began); took < stopTimeout || took > DefaultOptions().ShutdownTimeout+time.Second {
			t.Errorf("stopping took %s, want between one component's timeout and the total timeout", took)
		}
		if !closed {
			t.Error("the component that was added before the hung components was not stopped")
		}
		for _, name := range []string{"database", "pool", "loop"} {
			if err == nil || !strings.Contains(err.Error(), name+" did not stop within") {
				t.Errorf("the error does not mention %s: %v", name, err)
			}
		}
	})
}

func TestFailingServersStopWhenNobodyReadsTheirErrors(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newServer(Options{})
		first := errors.New("first failure")
		s.stops.goServe("first", s.failed, func(context.Context) error { return first })
		synctest.Wait()
		for range cap(s.failed) + 1 {
			s.stops.goServe("later", s.failed, func(context.Context) error { return errors.New("later failure") })
		}
		if err := s.stops.stop(); err != nil {
			t.Errorf("stop returned %v, want every server to have stopped", err)
		}
		if err := <-s.failed; !errors.Is(err, first) {
			t.Errorf("the reported error is %v, want %v", err, first)
		}
	})
}
