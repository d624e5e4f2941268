package e2e

import (
	"slices"
	"testing"
	"time"
)

// assertMaxDuration fails the test if the longest of took exceeds most, which is at least ten times the typical
// value.
func assertMaxDuration(t *testing.T, what string, most time.Duration, took []time.Duration) {
	t.Helper()
	slices.Sort(took)
	t.Logf("%s: median %s, worst %s", what, took[len(took)/2], took[len(took)-1])
	if worst := took[len(took)-1]; worst > most {
		t.Errorf("%s: %s, want at most %s", what, worst, most)
	}
}
