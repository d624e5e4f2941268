package balancing

import (
	"testing"

	"github.com/rollcall-fleet/rollcall/e2e/harness"
	"github.com/rollcall-fleet/rollcall/envoy"
)

func TestReleaseOldestEnvoyGivesEndpointsTheDocumentedShares(t *testing.T) {
	harness.Parallel(t)
	assertDocumentedShares(t, harness.FetchOldestEnvoy(t), envoy.ADS)
}

func TestReleaseOldestEnvoyRetriesOutsideALostZone(t *testing.T) {
	harness.Parallel(t)
	assertRetryLeavesALostZone(t, harness.FetchOldestEnvoy(t), envoy.ADS)
}

func TestReleaseOldestEnvoyGetsOnlyTheRuntimeFlagsThatItHas(t *testing.T) {
	harness.Parallel(t)
	assertNoUnknownRuntimeFlag(t, harness.FetchOldestEnvoy(t), envoy.ADS)
}
