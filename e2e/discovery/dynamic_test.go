package discovery

import (
	"net/http"
	"testing"

	"github.com/rollcall-fleet/rollcall/e2e/harness"
	"github.com/rollcall-fleet/rollcall/e2e/harness/must"
	"github.com/rollcall-fleet/rollcall/envoy"
)

func TestDynamicEnvoyReachesEachServiceThatJoins(t *testing.T) {
	harness.Parallel(t)
	for _, api := range []envoy.API{envoy.ADS, envoy.DeltaADS} {
		t.Run(string(api), func(t *testing.T) {
			harness.Parallel(t)
			h := harness.New(t)
			server := h.AddEDS()
			h.AddDynamicEnvoy(api)
			h.AwaitServiceResponse("shop", http.StatusNotFound, harness.NoRouteText)

			first := h.AddUpstream("--service", "shop")
			h.AwaitServiceUpstreams("shop", first)
			load := h.StartLoadOn("shop")
			cart := h.AddUpstream("--service", "cart")
			h.AwaitServiceUpstreams("cart", cart)
			second := h.AddUpstream("--service", "shop")
			h.AwaitServiceUpstreams("shop", first, second)
			must.NoError(t, first.Stop(harness.Context(t)))
			h.AwaitServiceUpstreams("shop", second)

			server.Kill()
			h.AddEDS()
			late := h.AddUpstream("--service", "late")
			h.AwaitServiceUpstreams("late", late)
			h.AwaitServiceUpstreams("cart", cart)
			h.AssertNoFailures(load)

			must.NoError(t, cart.Stop(harness.Context(t)))
			h.AwaitServiceResponse("cart", http.StatusServiceUnavailable, "no healthy upstream")
			h.AwaitServiceUpstreams("SHOP:80", second)
		})
	}
}
