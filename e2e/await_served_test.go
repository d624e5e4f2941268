package e2e

import (
	"context"
	"fmt"

	"github.com/rollcall-fleet/rollcall/client"
	"github.com/rollcall-fleet/rollcall/internal/localfleet"
)

// hasServedCount returns a check that an EDS server has exactly n endpoints of a service in service.
func hasServedCount(api *localfleet.API, service string, n int) func(context.Context) error {
	return func(ctx context.Context) error {
		var s client.Service
		if err := api.Get(ctx, "/edsservice/"+service, &s); err != nil || s.Served == n {
			return err
		}
		return fmt.Errorf("%s has %d endpoints in service, want %d", service, s.Served, n)
	}
}

// awaitServedCount waits until the EDS server has exactly n endpoints of a service in service. It lists a member
// earlier, before the first health check has passed.
func (h *harness) awaitServedCount(service string, n int) {
	h.t.Helper()
	h.eventually("the endpoints are in service", hasServedCount(h.API, service, n))
}
