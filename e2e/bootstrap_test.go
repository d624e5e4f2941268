package e2e

import (
	"os"
	"os/exec"
	"path/filepath"

	"sigs.k8s.io/yaml"
)

// bootstrap is one of Envoy's, for a test to change.
type bootstrap map[string]any

// bootstrapWith returns what `rollcall envoy bootstrap` writes for these flags.
func (h *harness) bootstrapWith(args ...string) bootstrap {
	h.t.Helper()
	args = append([]string{"envoy", "bootstrap", "--listen", h.Addresses.Listener, "--admin", h.Addresses.Admin}, args...)
	out := mustFunc(exec.CommandContext(h.t.Context(), binary, args...).Output())(h.t)
	var boot bootstrap
	if err := yaml.Unmarshal(out, &boot); err != nil {
		h.t.Fatal(err)
	}
	return boot
}

// writeYAML writes v as YAML to a file of the fleet's and returns its path.
func (h *harness) writeYAML(name string, v any) string {
	h.t.Helper()
	file := filepath.Join(h.Dir, name)
	if err := os.WriteFile(file, mustFunc(yaml.Marshal(v))(h.t), 0o600); err != nil {
		h.t.Fatal(err)
	}
	return file
}
