package resources

import (
	"testing"

	"github.com/rollcall-fleet/rollcall/eds/internal/registry"
)

// BenchmarkUpdateOneOf10000 measures the time that the registry's goroutine spends on one update of a service with
// 10,000 endpoints.
func BenchmarkUpdateOneOf10000(b *testing.B) {
	s := start(DefaultDepartureTimeout)
	snaps := []*registry.Snapshot{settled(largeService(10_000, 1)), settled(largeService(10_000, 2))}
	s.Update(snaps[0])
	n := 0
	for b.Loop() {
		n++
		s.Update(snaps[n%2])
	}
}
