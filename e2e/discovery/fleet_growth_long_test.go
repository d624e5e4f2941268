package discovery

import (
	"syscall"
	"testing"

	"github.com/rollcall-fleet/rollcall/e2e/harness"
	"github.com/rollcall-fleet/rollcall/envoy"
)

func TestReleaseDynamicEnvoyFailsNoRequestWhileAFleetGrows(t *testing.T) {
	harness.Parallel(t)
	harness.ForEachEnvoy(t, func(t *testing.T, path string, api envoy.API) {
		for _, signal := range []syscall.Signal{syscall.SIGKILL, syscall.SIGTERM} {
			t.Run(signal.String(), func(t *testing.T) { growth{path, api, 10, signal}.run(t) })
		}
	})
}

func TestLongRejectedResourcesDoNotBlockOtherUpdates(t *testing.T) {
	harness.Parallel(t)
	harness.ForEachEnvoy(t, rejects)
}
