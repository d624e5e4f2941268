package balancing

import (
	"fmt"
	"testing"
	"time"

	"github.com/rollcall-fleet/rollcall/e2e/harness"
	"github.com/rollcall-fleet/rollcall/envoy"
)

func TestReleaseEndpointThatFailsAtOnceGetsNoMoreThanItsShare(t *testing.T) {
	harness.Parallel(t)
	const rate, period = 50, 30
	for _, n := range []int{3, 10} {
		t.Run(fmt.Sprintf("%d endpoints", n), func(t *testing.T) {
			harness.Parallel(t)
			h := harness.New(t)
			h.AddEDS()
			h.AddDynamicEnvoy(envoy.DeltaADS)
			shop := newBalancedService(h, "shop")
			endpoints := shop.addEndpoints(80*time.Millisecond, untagged(n)...)
			load := shop.startLoad("/", rate)
			harness.AwaitAnswers(t, 10*rate, load) // The earlier successes delay the detection, as they would in production.
			resetCounts(endpoints)
			endpoints[0].fails.Store(true)
			for range period / 10 {
				harness.AwaitAnswers(t, 10*rate, load)
			}
			got, share := endpoints[0].requests.Load(), int64(rate*period/n)
			t.Logf("the failing endpoint got %d requests, and its share is %d", got, share)
			if got > share {
				t.Error("it got more than its share")
			}
		})
	}
}

func TestReleaseEachEnvoyKeepsTheSharesOfASplitUnderLeastRequest(t *testing.T) {
	harness.Parallel(t)
	harness.ForEachEnvoy(t, assertSlowVersionKeepsItsHalf)
}
