package e2e

import (
	"testing"

	"github.com/rollcall-fleet/rollcall/e2e/faults"
	"github.com/rollcall-fleet/rollcall/internal/localfleet"
)

// assertNoneLost stops the loads and fails the test unless every request was answered.
func assertNoneLost(t *testing.T, loads faults.Loads) {
	t.Helper()
	must(t, 0, localfleet.Eventually(testContext(t, waitTimeout), loads.CheckEnough))
	made, failed := loads.Stop()
	for i, err := range failed {
		if i < 5 {
			t.Errorf("%d of %d requests failed: %v", len(failed), made, err)
		}
	}
}
