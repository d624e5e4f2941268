package e2e

import (
	"context"
	"fmt"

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
