package e2e

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/rollcall-fleet/rollcall/envoy"
)

// policyOfWeb returns the path of a policy, and what sets the services that the Envoy "web" may read.
func (h *harness) policyOfWeb() (path string, may func(services string)) {
	path = filepath.Join(h.Dir, "policy")
	return path, func(services string) {
		h.t.Helper()
		must(h.t, 0, os.WriteFile(path+".new", []byte("web: ["+services+"]\n"), 0o600))
		must(h.t, 0, os.Rename(path+".new", path))
	}
}

func TestDynamicEnvoyFollowsItsPolicy(t *testing.T) {
	t.Parallel()
	for _, api := range []envoy.API{envoy.ADS, envoy.DeltaADS} {
		t.Run(string(api), func(t *testing.T) {
			t.Parallel()
			h := newHarness(t)
			policy, may := h.policyOfWeb()
			may("shop")
			server := h.eds("--xds-policy", policy)
			h.dynamicEnvoy(api, "--node-id", "web")
			shop, cart := h.upstream("--service", "shop"), h.upstream("--service", "cart", "--route", "cart.example")
			h.awaitServiceUpstreams("shop", shop)
			h.awaitConfig([]string{"shop"}, "shop/ shop")
			load := h.loadOn("shop")
			may("shop, cart")
			h.awaitPathUpstreams("cart.example", "/", cart)
			may("shop")
			h.awaitConfig([]string{"shop"}, "shop/ shop")
			may("shop, cart")
			h.awaitPathUpstreams("cart.example", "/", cart)
			server.Kill()
			may("shop") // and Envoy connects with both
			h.eds("--xds-policy", policy)
			h.awaitConfig([]string{"shop"}, "shop/ shop")
			h.assertNoFailures(load)
		})
	}
}
