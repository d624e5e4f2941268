package e2e

import (
	"context"
	"fmt"

	"github.com/rollcall-fleet/rollcall/internal/localfleet"
)

// awaitEnoughRequests waits until l has made enough requests to show an effect.
func (h *harness) awaitEnoughRequests(l *localfleet.Load) {
	h.t.Helper()
	h.eventually("the load", func(context.Context) error {
		if n := len(l.Answers()); n < 100 {
			return fmt.Errorf("%d answers", n)
		}
		return nil
	})
}
