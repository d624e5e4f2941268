package e2e

import (
	"net/http"
	"sync"
	"sync/atomic"

	"github.com/rollcall-fleet/rollcall/internal/localfleet"
)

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
