package e2e

import (
	"testing"

	"github.com/rollcall-fleet/rollcall/envoy"
)

// forEachTransport runs test once for each of Envoy's transports, in parallel.
func forEachTransport(t *testing.T, test func(*harness, envoy.API)) {
	t.Parallel()
	for _, api := range envoy.APIs() {
		t.Run(string(api), func(t *testing.T) {
			t.Parallel()
			test(newHarness(t), api)
		})
	}
}
