package discovery

import (
	"net/http"
	"strings"
	"testing"

	"github.com/rollcall-fleet/rollcall/e2e/harness"
	"github.com/rollcall-fleet/rollcall/e2e/harness/must"
	"github.com/rollcall-fleet/rollcall/envoy"
)

// An Envoy with clusters of its own receives endpoints, whatever claims its hosts.
func TestEnvoyWithStaticClustersReceivesOnlyEndpoints(t *testing.T) {
	harness.Parallel(t)
	for _, api := range envoy.APIs() {
		t.Run(string(api), func(t *testing.T) {
			harness.Parallel(t)
			h := harness.New(t)
			h.AddEDS("--subset-keys", "version")
			h.AddEnvoy(api, "--no-retries")
			one := h.AddUpstream()
			h.AwaitUpstreams(one)
			load := h.StartLoad()
			h.AddUpstream("--service", "other", "--route", "other.example")
			h.Rollcall("route", "set", "127.0.0.1", "other")
			h.Rollcall("lb-policy", h.Service, "ring_hash")
			two := h.AddUpstream()
			h.AwaitUpstreams(one, two)
			must.NoError(t, one.Stop(harness.Context(t)))
			h.AwaitUpstreams(two)
			h.AssertNoFailures(load)
			h.AwaitConfig(nil)
			if clients := h.Request(http.StatusOK, http.MethodGet, "/clients", ""); strings.Contains(clients, `"resources"`) {
				t.Errorf("it was sent more than endpoints: %s", clients)
			}
		})
	}
}
