package routing

import (
	"net/http"
	"strings"
	"testing"

	"github.com/rollcall-fleet/rollcall/e2e/harness"
	"github.com/rollcall-fleet/rollcall/e2e/harness/must"
	"github.com/rollcall-fleet/rollcall/envoy"
)

func TestOnlyAListenerThatAsksForItLimitsHops(t *testing.T) {
	harness.Parallel(t)
	h := harness.New(t)
	h.AddEDS()
	h.AddUpstream("--service", "cart")
	for _, c := range []struct {
		envoyPath string
		isLimited bool
		atLimit   int
	}{
		{harness.EnvoyPath, false, http.StatusOK},
		{harness.EnvoyPath, true, http.StatusMisdirectedRequest},
		{harness.FetchOldestEnvoy(t), true, http.StatusMisdirectedRequest},
	} {
		own := harness.New(t)
		boot := own.BootstrapWith("--dynamic", "--api", string(envoy.DeltaADS), "--eds", h.Addresses.XDS,
			"--listen", own.Addresses.Listener, "--admin", own.Addresses.Admin)
		if c.isLimited {
			node, _ := boot["node"].(map[string]any)
			node["metadata"] = map[string]any{"rollcall": map[string]any{
				"listen": []any{own.Addresses.Listener}, "listener": map[string]any{"limit_hops": true},
			}}
		}
		own.StartRollcall(t.TempDir(), "envoy", "run", "--envoy", c.envoyPath, "--bootstrap", own.WriteYAML("envoy.yaml", boot))
		own.AwaitProxied("cart", "/", http.StatusOK, "")
		for hops, want := range map[int]int{7: http.StatusOK, 8: c.atLimit} {
			got := must.Get(own.Proxy(harness.Context(t), http.MethodGet, "cart", "/", "X-Rollcall-Hops", strings.Repeat("x", hops)))(t)
			if got.StatusCode != want {
				t.Errorf("%+v: the status after %d hops is %d, want %d", c, hops, got.StatusCode, want)
			}
		}
	}
}
