package harness

import (
	"os/exec"
	"slices"
	"strings"

	"sigs.k8s.io/yaml"

	"github.com/rollcall-fleet/rollcall/e2e/harness/must"
	"github.com/rollcall-fleet/rollcall/envoy"
	"github.com/rollcall-fleet/rollcall/internal/localfleet"
)

// Bootstrap is a parsed Envoy bootstrap that a test can edit.
type Bootstrap map[string]any

// Bootstrap returns what `rollcall envoy bootstrap` writes for the fleet's addresses.
func (h *Fleet) Bootstrap(api envoy.API, args ...string) Bootstrap {
	h.T.Helper()
	server := h.Addresses.XDS
	if api == envoy.REST {
		server = h.Addresses.HTTP
	}
	return h.BootstrapWith(append([]string{"--api", string(api), "--eds", server, "--service", h.Service}, args...)...)
}

// BootstrapWith returns what `rollcall envoy bootstrap` writes for these flags.
func (h *Fleet) BootstrapWith(args ...string) Bootstrap {
	h.T.Helper()
	args = append([]string{"envoy", "bootstrap", "--listen", h.Addresses.Listener, "--admin", h.Addresses.Admin}, args...)
	args = h.addTwinFlag(args, slices.Contains(args, string(envoy.REST)))
	out := must.Get(exec.CommandContext(h.T.Context(), Binary, args...).Output())(h.T)
	var boot Bootstrap
	must.NoError(h.T, yaml.Unmarshal(out, &boot))
	return boot
}

// SampleBootstrap returns a sample file with the fleet's addresses and service. edits are pairs of a text that the file
// has once, and its replacement.
func (h *Fleet) SampleBootstrap(path string, edits ...string) Bootstrap {
	h.T.Helper()
	port := func(addr string) string { return "port_value: " + strings.Split(addr, ":")[1] + "}" }
	defaults := localfleet.DefaultAddresses()
	edits = append([]string{
		port(defaults.Admin), port(h.Addresses.Admin),
		port(defaults.Listener), port(h.Addresses.Listener),
		port(defaults.XDS), port(h.Addresses.XDS),
	}, edits...)
	text := strings.ReplaceAll(string(ReadFile(h.T, path)), "myservice", h.Service)
	for edit := range slices.Chunk(edits, 2) {
		if n := strings.Count(text, edit[0]); n != 1 {
			h.T.Fatalf("%s has %q %d times, want once", path, edit[0], n)
		}
	}
	var boot Bootstrap
	must.NoError(h.T, yaml.Unmarshal([]byte(strings.NewReplacer(edits...).Replace(text)), &boot))
	return boot
}

// Static returns the section static_resources.
func (b Bootstrap) Static() map[string]any {
	static, _ := b["static_resources"].(map[string]any)
	return static
}

// Cluster returns the static cluster with this name, or nil.
func (b Bootstrap) Cluster(name string) map[string]any {
	clusters, _ := b.Static()["clusters"].([]any)
	for _, c := range clusters {
		if cluster, _ := c.(map[string]any); cluster["name"] == name {
			return cluster
		}
	}
	return nil
}
