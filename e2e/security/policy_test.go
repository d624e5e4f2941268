package security

import (
	"testing"

	"github.com/rollcall-fleet/rollcall/e2e/harness"
	"github.com/rollcall-fleet/rollcall/envoy"
)

func TestDynamicEnvoyFollowsItsPolicy(t *testing.T) {
	harness.Parallel(t)
	for _, api := range []envoy.API{envoy.ADS, envoy.DeltaADS} {
		t.Run(string(api), func(t *testing.T) {
			harness.Parallel(t)
			h := harness.New(t)
			policy, may := h.PolicyOfWeb()
			may("shop")
			server := h.AddEDS("--xds-policy", policy)
			h.AddDynamicEnvoy(api, "--node-id", "web")
			shop, cart := h.AddUpstream("--service", "shop"), h.AddUpstream("--service", "cart", "--route", "cart.example")
			h.AwaitServiceUpstreams("shop", shop)
			h.AwaitConfig([]string{"shop"}, "shop/ shop")
			load := h.StartLoadOn("shop")
			may("shop, cart")
			h.AwaitPathUpstreams("cart.example", "/", cart)
			may("shop")
			h.AwaitConfig([]string{"shop"}, "shop/ shop")
			may("shop, cart")
			h.AwaitPathUpstreams("cart.example", "/", cart)
			server.Kill()
			may("shop") // and Envoy connects with both
			h.AddEDS("--xds-policy", policy)
			h.AwaitConfig([]string{"shop"}, "shop/ shop")
			h.AssertNoFailures(load)
		})
	}
}
