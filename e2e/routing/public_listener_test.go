package routing

import (
	"net/http"
	"strings"
	"testing"

	"github.com/rollcall-fleet/rollcall/e2e/harness"
	"github.com/rollcall-fleet/rollcall/envoy"
)

func TestPlainListenerBehindALoadBalancerServesOnlyRoutesUnlessItIsPrivate(t *testing.T) {
	harness.Parallel(t)
	const notice = "serves only routes"
	h := harness.New(t)
	h.AddEDS()
	for _, service := range []string{"shop", "payments", "admin"} {
		h.AddUpstream("--service", service)
	}
	public := h.AddDynamicEnvoy(envoy.DeltaADS, "--trusted-proxies", "127.0.0.0/8")
	inside := h.ForExtraEnvoy(h.Addresses)
	private := inside.AddDynamicEnvoy(envoy.ADS, "--trusted-proxies", "127.0.0.0/8", "--private", "--node-id", "inside")
	for _, service := range []string{"shop", "payments", "admin"} {
		inside.AwaitProxied(service, "/", http.StatusOK, "")
	}
	h.Rollcall("set", "admin", "--internal", "--wait")
	h.Rollcall("route", "set", "admin.example.test", "admin", "--wait")
	h.Rollcall("route", "set", "shop.example.test", "shop", "--wait")

	h.AwaitProxied("shop.example.test", "/", http.StatusOK, "")
	for _, host := range []string{"shop", "payments", "PAYMENTS:80", "payments.", "admin", "admin.example.test"} {
		h.AwaitProxied(host, "/", http.StatusNotFound, "")
	}
	inside.AwaitProxied("admin", "/", http.StatusOK, "")
	inside.AwaitProxied("admin.example.test", "/", http.StatusOK, "")
	harness.AssertContains(t, public.Log(), notice, "--private")
	if strings.Contains(private.Log(), notice) {
		t.Errorf("the private Envoy says:\n%s", private.Log())
	}
	h.AwaitOutput(0, []string{"all is well"}, "status")
}
