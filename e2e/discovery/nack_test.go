package discovery

import (
	"context"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/rollcall-fleet/rollcall/client"
	"github.com/rollcall-fleet/rollcall/e2e/harness"
	"github.com/rollcall-fleet/rollcall/e2e/harness/must"
	"github.com/rollcall-fleet/rollcall/envoy"
)

// An Envoy was built without a load balancing policy, and one of its addresses is another
// machine's.
func TestRejectedResourcesDoNotBlockOtherUpdates(t *testing.T) {
	harness.Parallel(t)
	rejects(t, harness.EnvoyPath, envoy.DeltaADS)
}

func rejects(t *testing.T, path string, api envoy.API) {
	h := harness.New(t)
	withoutRingHash(h, path)
	server := h.AddEDS()
	h.Rollcall("lb-policy", "bad", "ring_hash", "--ahead")
	bad, good := h.AddUpstream("--service", "bad"), h.AddUpstream("--service", "good")
	boot := h.BootstrapWith("--dynamic", "--api", string(api), "--eds", h.Addresses.XDS)
	node, _ := boot["node"].(map[string]any)
	node["metadata"] = map[string]any{"rollcall": map[string]any{"listen": []any{"192.0.2.1:80", h.Addresses.Listener}}}
	h.AddEnvoyWithBootstrap(h.WriteYAML("rejects.yaml", boot))
	h.AwaitServiceUpstreams("good", good)
	load := h.StartLoadOn("good")
	late := h.AddUpstream("--service", "late", "--route", "late.example")
	h.AwaitPathUpstreams("late.example", "/", late)
	h.AwaitServiceResponse("bad", http.StatusNotFound, "")
	h.AwaitConfig([]string{"good", "late"}, "good/ good", "late/ late", "late.example/ late")
	awaitRejected(h, "clusters bad", "listeners 192.0.2.1:80")

	h.Rollcall("lb-policy", "good", "ring_hash") // Envoy keeps what it accepted
	awaitRejected(h, "clusters bad", "clusters good", "listeners 192.0.2.1:80")
	second := h.AddUpstream("--service", "good")
	h.AwaitServiceUpstreams("good", good, second)

	server.Kill()
	h.AddEDS() // knows nothing of what Envoy rejects
	after := h.AddUpstream("--service", "after")
	h.AwaitServiceUpstreams("after", after)
	h.AwaitServiceUpstreams("good", good, second)
	h.Rollcall("lb-policy", "bad", "auto")
	h.AwaitServiceUpstreams("bad", bad)
	h.AssertNoFailures(load)
}

// withoutRingHash has the harness start Envoys that reject clusters with that policy.
func withoutRingHash(h *harness.Fleet, path string) {
	h.Options.Envoy = filepath.Join(h.Dir, "envoy")
	script := "#!/bin/sh\nexec " + path + ` --disable-extensions envoy.load_balancing_policies/envoy.load_balancing_policies.ring_hash "$@"`
	must.NoError(h.T, harness.WriteScript(h.Options.Envoy, []byte(script)))
}

// Envoy 1.40.0 answers a response that removes one cluster and has another that it rejects only with its
// next request.
func TestUpdatesContinueAfterARejectedResponseThatRemovesACluster(t *testing.T) {
	harness.Parallel(t)
	h := harness.New(t)
	withoutRingHash(h, harness.EnvoyPath)
	policy := filepath.Join(h.Dir, "policy")
	may := func(services string) {
		must.NoError(t, os.WriteFile(policy+".new", []byte("web: ["+services+"]\n"), 0o600))
		must.NoError(t, os.Rename(policy+".new", policy))
	}
	may("good, leaves")
	h.AddEDS("--xds-policy", policy)
	h.Rollcall("lb-policy", "bad", "ring_hash", "--ahead")
	good, leaves := h.AddUpstream("--service", "good"), h.AddUpstream("--service", "leaves")
	h.AddUpstream("--service", "bad")
	h.AddDynamicEnvoy(envoy.ADS, "--node-id", "web")
	h.AwaitServiceUpstreams("leaves", leaves)
	may("good, bad, late") // one response, for both changes
	h.AwaitServiceResponse("leaves", http.StatusNotFound, harness.NoRouteText)
	late := h.AddUpstream("--service", "late")
	h.AwaitServiceUpstreams("late", late)
	h.AwaitServiceUpstreams("good", good)
}

// awaitRejected waits until the EDS server says that its only client refuses exactly these resources.
func awaitRejected(h *harness.Fleet, want ...string) {
	h.T.Helper()
	h.Eventually("what Envoy refuses", func(ctx context.Context) error {
		var answer struct{ Clients []client.Follower }
		err := h.API.Get(ctx, "/clients", &answer)
		var got []string
		for _, c := range answer.Clients {
			for _, r := range c.Resources {
				for _, name := range r.Refused {
					got = append(got, r.Type+" "+name)
				}
			}
		}
		if slices.Sort(got); err == nil && !slices.Equal(got, want) {
			err = fmt.Errorf("it refuses %q, want %q", got, want)
		}
		return err
	})
}
