package e2e

import (
	"fmt"
	"net/http"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/rollcall-fleet/rollcall/envoy"
	"github.com/rollcall-fleet/rollcall/internal/localfleet"
)

// With 15 % for the canary, a third of the requests that 5 % would take show a share that is wrong by a fifth.
func TestSplitGivesACanaryItsShareHoweverManyItIs(t *testing.T) {
	t.Parallel()
	splitsOff(t, 15, 2_400, 3)
}

// splitsOff gives a canary so many percent, and makes so many requests at a time, of which it may have off percent more
// or less.
func splitsOff(t *testing.T, percent float64, requests int64, off float64) {
	t.Helper()
	h := newHarness(t)
	h.eds()
	var old, canary []*localfleet.Upstream
	for range 3 {
		old = append(old, h.upstream("--tag", "version=1"))
	}
	for range 2 {
		canary = append(canary, h.upstream("--tag", "version=2"))
	}
	h.envoy(envoy.GRPC)
	h.awaitUpstreams(append(old, canary...)...)
	h.rollcall("split", h.Service, fmt.Sprintf("version=2:%v%%", percent), fmt.Sprintf("version=1:%v%%", 100-percent), "--wait")
	h.assertShare(requests, percent, off, canary...)
	canary[1].Kill()
	h.awaitRemoval(canary[1])
	h.assertShare(requests, percent, off, canary...)

	canary[0].Kill() // and no endpoint of the others gets its requests
	h.awaitRemoval(canary[0])
	fewer := min(requests/2, 4_000)
	if failed := h.assertShare(fewer, 0, off, canary...); failed < 0.7*percent || failed > 1.3*percent {
		t.Errorf("%.2f %% of the requests failed without a canary, want %v %%", failed, percent)
	}
	h.rollcall("split", h.Service, fmt.Sprintf("version=2:%v%%", percent), "rest:", "--overflow", "--wait")
	if failed := h.assertShare(fewer, 0, off, canary...); failed > 0 {
		t.Errorf("%.2f %% of the requests failed with --overflow", failed)
	}
	h.rollcall("split", h.Service, "version=1:0%", "rest:", "--wait", "--yes")
	h.awaitNoUpstreams()
}

// assertShare makes requests, and fails the test unless so many percent of them, off more or
// less, go to these upstreams. It returns how many percent failed.
func (h *harness) assertShare(all int64, percent, off float64, to ...*localfleet.Upstream) (failed float64) {
	h.t.Helper()
	const atOnce = 16
	client := localfleet.NewClient(h.Addresses.Listener, true)
	defer client.Close()
	var asked, reached, refused atomic.Int64
	var asking sync.WaitGroup
	for range atOnce {
		asking.Go(func() {
			for asked.Add(1) <= all {
				a := client.Get(h.t.Context())
				if a.Status != http.StatusOK {
					refused.Add(1)
				}
				for _, u := range to {
					if a.ID() == u.ID {
						reached.Add(1)
					}
				}
			}
		})
	}
	asking.Wait()
	if got := 100 * float64(reached.Load()) / float64(all); got < percent-off || got > percent+off {
		h.t.Errorf("%.2f %% of the requests reached %d of %d upstreams, want %v %%", got, reached.Load(), len(to), percent)
	}
	return 100 * float64(refused.Load()) / float64(all)
}
