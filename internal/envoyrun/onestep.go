package envoyrun

import (
	"fmt"
	"io"
	"os"

	"sigs.k8s.io/yaml"

	"github.com/rollcall-fleet/rollcall/internal/envoyconfig"
)

// declareOneStep returns a generated bootstrap with envoyconfig.NodeOneStep, if the Envoy at envoyPath can have no clusters
// other than rollcall's. Package envoy cannot make that promise, because its callers may add clusters to its output. A wrapper
// script may do the same, for example with --config-yaml. The user's own bootstrap is nil here, and stays so.
func declareOneStep(bootstrap []byte, envoyPath string) ([]byte, error) {
	if bootstrap == nil || mayBeScript(envoyPath) {
		return bootstrap, nil
	}
	var root map[string]any
	if err := yaml.Unmarshal(bootstrap, &root); err != nil {
		return nil, fmt.Errorf("decode the generated bootstrap: %w", err)
	}
	settings := root
	for _, key := range []string{"node", "metadata", "rollcall"} {
		if settings, _ = settings[key].(map[string]any); settings == nil {
			return nil, fmt.Errorf("the generated bootstrap has no %s", key)
		}
	}
	envoyconfig.AddIfFits(settings, map[string]any{envoyconfig.NodeOneStep: true})
	return yaml.Marshal(root)
}

// mayBeScript reports whether the file at path starts with "#!", or cannot be read.
func mayBeScript(path string) bool {
	file, err := os.Open(path)
	if err != nil {
		return true
	}
	defer file.Close()
	var start [2]byte
	_, err = io.ReadFull(file, start[:])
	return err != nil || string(start[:]) == "#!"
}
