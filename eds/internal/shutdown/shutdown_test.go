package shutdown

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
	var s Stopper
	var order []string
	for _, name := range []string{"first", "second"} {
		s.Add(name, func() error { order = append(order, name); return errors.New(name) })
	}
	err := s.Stop()
	if !slices.Equal(order, []string{"second", "first"}) || err.Error() != "second\nfirst" {
		t.Errorf("the order is %v and the error is %v, want second before first in both", order, err)
	}
	if err := s.Stop(); err != nil {
		t.Errorf("stopping again returned %v, want nil", err)
	}
}

func TestHungComponentDelaysShutdownOnlyUntilTheTimeout(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const totalTimeout, leaveTimeout = 25 * time.Second, 10 * time.Second
		release := make(chan struct{})
		defer close(release)
		hang := func() error { <-release; return nil }
		s := Stopper{Timeout: totalTimeout}
		closed := false
		s.Add("files", func() error { closed = true; return nil })
		s.AddWithTimeout("pool", leaveTimeout, hang)
		for range 6 {
			s.Add("database", hang)
		}
		s.Go("loop", func(context.Context) { <-release })
		began := time.Now()
		err := s.Stop()
		if took := time.Since(began); took < ComponentTimeout || took > totalTimeout+time.Second {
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
