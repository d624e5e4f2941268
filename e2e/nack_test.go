package e2e

import (
	"context"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/rollcall-fleet/rollcall/client"
	"github.com/rollcall-fleet/rollcall/envoy"
)

// An Envoy was built without a load balancing policy, and one of its addresses is another
// machine's.
func TestResourcesThatAnEnvoyRejectsKeepNothingElseFromIt(t *testing.T) {
	t.Parallel()
	rejects(t, envoyPath, envoy.DeltaADS)
}

func rejects(t *testing.T, path string, api envoy.API) {
	h := newHarness(t)
	h.withoutRingHash(path)
	server := h.eds()
	h.rollcall("lb-policy", "bad", "ring_hash", "--ahead")
	bad, good := h.upstream("--service", "bad"), h.upstream("--service", "good")
	boot := h.bootstrapWith("--dynamic", "--api", string(api), "--eds", h.Addresses.XDS)
	node, _ := boot["node"].(map[string]any)
	node["metadata"] = map[string]any{"rollcall": map[string]any{"listen": []any{"192.0.2.1:80", h.Addresses.Listener}}}
	h.envoyWithBootstrap(h.writeYAML("rejects.yaml", boot))
	h.awaitServiceUpstreams("good", good)
	load := h.loadOn("good")
	late := h.upstream("--service", "late", "--route", "late.example")
	h.awaitPathUpstreams("late.example", "/", late)
	h.awaitServiceStatus("bad", http.StatusNotFound, "")
	h.awaitConfig([]string{"good", "late"}, "good/ good", "late/ late", "late.example/ late")
	h.refuses("clusters bad", "listeners 192.0.2.1:80")

	h.rollcall("lb-policy", "good", "ring_hash") // Envoy keeps what it accepted
	h.refuses("clusters bad", "clusters good", "listeners 192.0.2.1:80")
	second := h.upstream("--service", "good")
	h.awaitServiceUpstreams("good", good, second)

	server.Kill()
	h.eds() // knows nothing of what Envoy rejects
	after := h.upstream("--service", "after")
	h.awaitServiceUpstreams("after", after)
	h.awaitServiceUpstreams("good", good, second)
	h.rollcall("lb-policy", "bad", "auto")
	h.awaitServiceUpstreams("bad", bad)
	h.assertNoFailures(load)
}

// withoutRingHash has the harness start Envoys that reject clusters with that policy.
func (h *harness) withoutRingHash(path string) {
	h.Options.Envoy = filepath.Join(h.Dir, "envoy")
	script := "#!/bin/sh\nexec " + path + ` --disable-extensions envoy.load_balancing_policies/envoy.load_balancing_policies.ring_hash "$@"`
	must(h.t, 0, writeScript(h.Options.Envoy, []byte(script)))
}

// Envoy 1.40.0 answers a response that removes one cluster and has another that it rejects only with its
// next request.
func TestResponseThatRemovesAClusterAndHasABadOneIsFollowedByOthers(t *testing.T) {
	t.Parallel()
	h := newHarness(t)
	h.withoutRingHash(envoyPath)
	policy := filepath.Join(h.Dir, "policy")
	may := func(services string) {
		must(t, 0, os.WriteFile(policy+".new", []byte("web: ["+services+"]\n"), 0o600))
		must(t, 0, os.Rename(policy+".new", policy))
	}
	may("good, leaves")
	h.eds("--xds-policy", policy)
	h.rollcall("lb-policy", "bad", "ring_hash", "--ahead")
	good, leaves := h.upstream("--service", "good"), h.upstream("--service", "leaves")
	h.upstream("--service", "bad")
	h.dynamicEnvoy(envoy.ADS, "--node-id", "web")
	h.awaitServiceUpstreams("leaves", leaves)
	may("good, bad, late") // one response, for both changes
	h.awaitServiceStatus("leaves", http.StatusNotFound, "")
	late := h.upstream("--service", "late")
	h.awaitServiceUpstreams("late", late)
	h.awaitServiceUpstreams("good", good)
}

// refuses waits until the EDS server says that its only client refuses exactly these resources.
func (h *harness) refuses(want ...string) {
	h.t.Helper()
	h.eventually("what Envoy refuses", func(ctx context.Context) error {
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
