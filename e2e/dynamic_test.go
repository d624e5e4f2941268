package e2e

import (
	"context"
	"fmt"
	"net/http"
	"testing"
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

// awaitServiceStatus waits until requests for a service are answered with a status that is no upstream's.
func (h *harness) awaitServiceStatus(service string, status int, body string) {
	h.t.Helper()
	h.eventually(fmt.Sprintf("%s is answered with %d", service, status), func(ctx context.Context) error {
		if a := h.Client.WithHost(service).Get(ctx); a.Status != status || a.Body != body {
			return fmt.Errorf("status %d, body %q, error %v", a.Status, a.Body, a.Err)
		}
		return nil
	})
}

func TestDynamicEnvoyReachesEachServiceThatJoins(t *testing.T) {
	t.Parallel()
	for _, api := range []envoy.API{envoy.ADS, envoy.DeltaADS} {
		t.Run(string(api), func(t *testing.T) {
			t.Parallel()
			h := newHarness(t)
			server := h.eds()
			h.dynamicEnvoy(api)
			h.awaitServiceStatus("shop", http.StatusNotFound, "")

			first := h.upstream("--service", "shop")
			h.awaitServiceUpstreams("shop", first)
			load := h.loadOn("shop")
			cart := h.upstream("--service", "cart")
			h.awaitServiceUpstreams("cart", cart)
			second := h.upstream("--service", "shop")
			h.awaitServiceUpstreams("shop", first, second)
			must(t, 0, first.Stop(testContext(t, waitTimeout)))
			h.awaitServiceUpstreams("shop", second)

			server.Kill()
			h.eds()
			late := h.upstream("--service", "late")
			h.awaitServiceUpstreams("late", late)
			h.awaitServiceUpstreams("cart", cart)
			h.assertNoFailures(load)

			must(t, 0, cart.Stop(testContext(t, waitTimeout)))
			h.awaitServiceStatus("cart", http.StatusServiceUnavailable, "no healthy upstream")
			h.awaitServiceUpstreams("SHOP:80", second)
		})
	}
}
