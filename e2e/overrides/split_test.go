package overrides

import (
	"fmt"
	"testing"

	"github.com/rollcall-fleet/rollcall/e2e/harness"
	"github.com/rollcall-fleet/rollcall/envoy"
	"github.com/rollcall-fleet/rollcall/internal/localfleet"
)

// With 15 % for the canary, a third of the requests that 5 % would take show a share that is wrong by a fifth.
func TestCanaryShareIsIndependentOfItsEndpointCount(t *testing.T) {
	harness.Parallel(t)
	splitsOff(t, 15, 2_400, 3)
}

// splitsOff gives a canary so many percent, and makes so many requests at a time, of which it may have off percent more
// or less.
func splitsOff(t *testing.T, percent float64, requests int64, off float64) {
	t.Helper()
	h := harness.New(t)
	h.AddEDS()
	var old, canary []*localfleet.Upstream
	for range 3 {
		old = append(old, h.AddUpstream("--tag", "version=1"))
	}
	for range 2 {
		canary = append(canary, h.AddUpstream("--tag", "version=2"))
	}
	h.AddEnvoy(envoy.GRPC)
	h.AwaitUpstreams(append(old, canary...)...)
	h.Rollcall("split", h.Service, fmt.Sprintf("version=2:%v%%", percent), fmt.Sprintf("version=1:%v%%", 100-percent), "--wait")
	h.AssertShare(requests, percent, off, canary...)
	canary[1].Kill()
	h.AwaitRemoval(canary[1])
	h.AssertShare(requests, percent, off, canary...)

	canary[0].Kill()
	h.AwaitRemoval(canary[0])
	fewer := min(requests/2, 4_000)
	if failed := h.AssertShare(fewer, 0, off, canary...); failed > 0 {
		t.Errorf("%.2f %% of the requests failed without the canary, although the others can take them", failed)
	}
	// A small group does not get the requests of a large one.
	h.Rollcall("split", h.Service, "version=2:80%", "rest:", "--wait", "--yes")
	if failed := h.AssertShare(fewer, 0, off, canary...); failed < 70 || failed > 90 {
		t.Errorf("%.2f %% of the requests failed without the large group, want 80 %%", failed)
	}
	h.Rollcall("split", h.Service, "version=2:80%", "rest:", "--overflow", "--wait")
	if failed := h.AssertShare(fewer, 0, off, canary...); failed > 0 {
		t.Errorf("%.2f %% of the requests failed with --overflow", failed)
	}
	h.Rollcall("split", h.Service, "version=1:0%", "rest:", "--wait", "--yes")
	h.AwaitNoUpstreams()
}
