//go:build long

package e2e

import (
	"testing"

	"github.com/rollcall-fleet/rollcall/envoy"
)

func TestLongOldestEnvoyGivesEndpointsTheDocumentedShares(t *testing.T) {
	t.Parallel()
	assertDocumentedShares(t, fetchOldestEnvoy(t), envoy.ADS)
}

func TestLongOldestEnvoyRetriesOutsideALostZone(t *testing.T) {
	t.Parallel()
	assertRetryLeavesALostZone(t, fetchOldestEnvoy(t), envoy.ADS)
}

func TestLongOldestEnvoyGetsOnlyTheRuntimeFlagsThatItHas(t *testing.T) {
	t.Parallel()
	assertNoUnknownRuntimeFlag(t, fetchOldestEnvoy(t), envoy.ADS)
}
