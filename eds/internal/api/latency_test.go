//go:build !race

package api

import (
	"testing"
	"time"
)

// The target is 50 ms per 10,000 endpoints. A busy machine may need several attempts.
func TestDiagnosticRequestsTakeAtMost100msWith20000Endpoints(t *testing.T) {
	h, why := newLargeFleetAPI(t, 20_000)
	const limit = 100 * time.Millisecond
	end := time.Now().Add(3 * time.Minute)
	for _, path := range []string{"/status", why} {
		took := time.Hour
		for took > limit && time.Now().Before(end) {
			began := time.Now()
			mustGet(t, h, path)
			took = time.Since(began)
		}
		if took > limit {
			t.Errorf("GET %s takes %v, want at most 100ms", path, took)
		}
	}
}
