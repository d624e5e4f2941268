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
	if err := p.Await(within(h.t, patience), h.Admin.Ready); err != nil {
		h.t.Fatal(err)
	}
	return p
}

// loadOn is load for one service.
func (h *harness) loadOn(service string) *localfleet.Load {
	h.t.Helper()
	client := localfleet.NewClient(h.Addresses.Listener, true)
	h.t.Cleanup(client.Close)
	return localfleet.StartLoad(within(h.t, 3*time.Minute), client.WithHost(service), 100)
}

// reaches waits until exactly these upstreams answer requests for a service.
func (h *harness) reaches(service string, us ...*localfleet.Upstream) {
	h.t.Helper()
	var ids []string
	for _, u := range us {
		ids = append(ids, u.ID)
	}
	h.eventually(service+" through an Envoy that was not configured for it", func(ctx context.Context) error {
		return h.Client.WithHost(service).ExpectIDs(ctx, ids...)
	})
}

// answersFor waits until requests for a service are answered with a status that is no upstream's.
func (h *harness) answersFor(service string, status int, body string) {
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
			h.answersFor("shop", http.StatusNotFound, "")

			first := h.upstream("--service", "shop")
			h.reaches("shop", first)
			load := h.loadOn("shop")
			cart := h.upstream("--service", "cart")
			h.reaches("cart", cart)
			second := h.upstream("--service", "shop")
			h.reaches("shop", first, second)
			must(t, 0, first.Stop(within(t, patience)))
			h.reaches("shop", second)

			server.Kill()
			h.eds()
			late := h.upstream("--service", "late")
			h.reaches("late", late)
			h.reaches("cart", cart)
			h.noneFailed(load)

			must(t, 0, cart.Stop(within(t, patience)))
			h.answersFor("cart", http.StatusServiceUnavailable, "no healthy upstream")
			h.reaches("SHOP:80", second)
		})
	}
}
