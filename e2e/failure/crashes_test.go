package failure

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/rollcall-fleet/rollcall/e2e/harness"
	"github.com/rollcall-fleet/rollcall/e2e/harness/must"
	"github.com/rollcall-fleet/rollcall/e2e/harness/testfleet"
	"github.com/rollcall-fleet/rollcall/internal/localfleet"
)

// All upstreams of a service crash at once and restart on their ports, seven times in a row.
// Damping must not keep a service empty that has healthy endpoints.
func TestCrashesInARowDoNotEmptyAService(t *testing.T) {
	harness.Parallel(t)
	const most = 3 * time.Second // without an endpoint that answers; damping's fourth wait is 4 s
	f := harness.NewFaultFleet(t, "grpc", 2)
	client := testfleet.NewClient(f.Addresses.Listener, false)
	var took []time.Duration
	for range 7 {
		for _, u := range f.Upstreams {
			u.Kill()
		}
		// Each crash must be detected before the restart, or it would not count towards damping.
		harness.Eventually(t, func(ctx context.Context) error {
			usable, err := f.Admin.HealthyCount(ctx, localfleet.Backend)
			if err == nil && usable > 0 {
				err = fmt.Errorf("envoy still uses %d endpoints", usable)
			}
			return err
		})
		for i, u := range f.Upstreams {
			again, err := f.Upstream(harness.Context(t), u.Port)
			f.Upstreams[i] = must.Get(again, err)(t)
		}
		answers := time.Now()
		harness.Eventually(t, func(ctx context.Context) error { return client.Get(ctx).Failure() })
		took = append(took, time.Since(answers))
	}
	harness.AssertMaxDuration(t, "upstreams answer → Envoy serves", most, took)
}
