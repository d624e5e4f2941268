package scenarios

import (
	"context"
	"time"

	"github.com/rollcall-fleet/rollcall/e2e/harness/testfleet"
	"github.com/rollcall-fleet/rollcall/internal/localfleet"
)

// watchLosses watches Envoy for d and returns how many of its n endpoints it lost. That is the largest number missing
// in any poll, or 1 if no poll missed any but Envoy's membership counter changed.
func watchLosses(ctx context.Context, envoy *testfleet.Admin, n int, d time.Duration) (lost int, err error) {
	before, err := envoy.MembershipChanges(ctx, localfleet.Backend)
	if err != nil {
		return 0, err
	}
	tick := time.NewTicker(100 * time.Millisecond) // The counter catches changes between polls.
	defer tick.Stop()
	for end := time.Now().Add(d); time.Now().Before(end); {
		hosts, err := envoy.HealthyAddrs(ctx, localfleet.Backend)
		if err != nil {
			return lost, err
		}
		lost = max(lost, n-len(hosts))
		select {
		case <-ctx.Done():
			return lost, ctx.Err()
		case <-tick.C:
		}
	}
	after, err := envoy.MembershipChanges(ctx, localfleet.Backend)
	if after != before {
		lost = max(lost, 1)
	}
	return lost, err
}
