//go:build long

package overrides

import "testing"

// splits is splitsOff for 5 %.
func splits(t *testing.T, requests int64, off float64) {
	t.Helper()
	splitsOff(t, 5, requests, off)
}
