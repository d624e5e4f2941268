package e2e

import (
	"context"
	"fmt"
	"net/http"

	"github.com/rollcall-fleet/rollcall/internal/localfleet"
)

// awaitEndpointCount waits until Envoy has n endpoints.
func (h *harness) awaitEndpointCount(n int) {
	h.t.Helper()
	h.eventually(fmt.Sprintf("envoy has %d hosts", n), func(ctx context.Context) error {
		ports, err := h.Admin.HostPorts(ctx, localfleet.Backend)
		if err == nil && len(ports) != n {
			err = fmt.Errorf("it has %v", ports)
		}
		return err
	})
}

// allAnswered is like assertNoFailures, but for an application whose responses have no UUID.
func (h *harness) allAnswered(l *localfleet.Load) {
	h.t.Helper()
	answers := l.Stop()
	for _, a := range answers {
		if a.Err != nil || a.Status != http.StatusOK {
			h.t.Errorf("of %d requests one failed after %s: %v", len(answers), a.Sent.Sub(answers[0].Sent), a.Failure())
		}
	}
}
