//go:build long

package e2e

import (
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/rollcall-fleet/rollcall/envoy"
)

// oldestEnvoy is the oldest version that README.md names.
const oldestEnvoy = "1.36.2"

// fetchOldestEnvoy downloads oldestEnvoy unless it is in the cache, and returns its path.
func fetchOldestEnvoy(t *testing.T) string {
	fetch := exec.CommandContext(t.Context(), "../scripts/fetch-envoy.sh", oldestEnvoy)
	fetch.Stdout, fetch.Stderr = t.Output(), t.Output()
	must(t, 0, fetch.Run())
	cache := os.Getenv("ROLLCALL_CACHE")
	if cache == "" {
		cache = filepath.Join(mustFunc(os.UserCacheDir())(t), "rollcall")
	}
	return filepath.Join(cache, "envoy-"+oldestEnvoy, "envoy")
}

// onEachEnvoy runs a test with the oldest and the newest Envoy that are supported, over each
// transport that has clusters and routes.
func onEachEnvoy(t *testing.T, test func(t *testing.T, path string, api envoy.API)) {
	for version, path := range map[string]string{envoy.Version: envoyPath, oldestEnvoy: fetchOldestEnvoy(t)} {
		for _, api := range []envoy.API{envoy.ADS, envoy.DeltaADS} {
			t.Run(version+" "+string(api), func(t *testing.T) {
				t.Parallel()
				test(t, path, api)
			})
		}
	}
}
