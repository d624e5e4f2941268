package e2e

import (
	"context"
	"time"

	"github.com/rollcall-fleet/rollcall/envoy"
	"github.com/rollcall-fleet/rollcall/internal/localfleet"
)

// dynamicEnvoy starts an Envoy that knows no service, and waits until it serves.
func (h *harness) dynamicEnvoy(api envoy.API, args ...string) *localfleet.Process {
	h.t.Helper()
	p, err := h.StartDynamicEnvoy(string(api), args...)
	must(h.t, p, err)
	if err := p.Await(testContext(h.t, waitTimeout), h.Admin.Ready); err != nil {
		h.t.Fatal(err)
	}
	return p
}

// loadOn is like load, but sends the requests to the given service.
func (h *harness) loadOn(service string) *localfleet.Load {
	h.t.Helper()
	client := localfleet.NewClient(h.Addresses.Listener, true)
	h.t.Cleanup(client.Close)
	return localfleet.StartLoad(testContext(h.t, 3*time.Minute), client.WithHost(service), 100)
}

// awaitServiceUpstreams waits until exactly these upstreams answer requests for a service.
func (h *harness) awaitServiceUpstreams(service string, us ...*localfleet.Upstream) {
	h.t.Helper()
	var ids []string
	for _, u := range us {
		ids = append(ids, u.ID)
	}
	h.eventually(service+" through an Envoy that was not configured for it", func(ctx context.Context) error {
		return h.Client.WithHost(service).ExpectIDs(ctx, ids...)
	})
}
