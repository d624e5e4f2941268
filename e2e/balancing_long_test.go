//go:build long

package e2e

import (
	"fmt"
	"testing"
	"time"

	"github.com/rollcall-fleet/rollcall/envoy"
)

func TestLongEndpointThatFailsAtOnceGetsNoMoreThanItsShare(t *testing.T) {
	t.Parallel()
	const rate, period = 50, 30
	for _, n := range []int{3, 10} {
		t.Run(fmt.Sprintf("%d endpoints", n), func(t *testing.T) {
			t.Parallel()
			h := newHarness(t)
			h.eds()
			h.dynamicEnvoy(envoy.DeltaADS)
			shop := h.newBalancedService("shop")
			endpoints := shop.addEndpoints(80*time.Millisecond, untagged(n)...)
			load := shop.startLoad("/", rate)
			awaitAnswers(t, 10*rate, load) // The earlier successes delay the detection, as they would in production.
			resetCounts(endpoints)
			endpoints[0].fails.Store(true)
			for range period / 10 {
				awaitAnswers(t, 10*rate, load)
			}
			got, share := endpoints[0].requests.Load(), int64(rate*period/n)
			t.Logf("the failing endpoint got %d requests, and its share is %d", got, share)
			if got > share {
				t.Error("it got more than its share")
			}
		})
	}
}

func TestLongEachEnvoyKeepsTheSharesOfASplitUnderLeastRequest(t *testing.T) {
	t.Parallel()
	onEachEnvoy(t, assertSlowVersionKeepsItsHalf)
}
