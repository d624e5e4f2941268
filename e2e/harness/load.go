package harness

import (
	"context"
	"fmt"
	"net/http"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/rollcall-fleet/rollcall/e2e/harness/testfleet"
	"github.com/rollcall-fleet/rollcall/internal/localfleet"
)

// StartLoad starts sending requests through Envoy. Stop it with [Fleet.AssertNoFailures].
func (h *Fleet) StartLoad() *localfleet.Load {
	h.T.Helper()
	client := testfleet.NewClient(h.Addresses.Listener, true)
	h.T.Cleanup(client.Close)
	return localfleet.StartLoad(ContextFor(h.T, 3*time.Minute), client, 200)
}

// StartLoadOn is like [Fleet.StartLoad] for one service behind a dynamic Envoy.
func (h *Fleet) StartLoadOn(service string) *localfleet.Load {
	h.T.Helper()
	client := testfleet.NewClient(h.Addresses.Listener, true)
	h.T.Cleanup(client.Close)
	return localfleet.StartLoad(ContextFor(h.T, 3*time.Minute), client.WithHost(service), 100)
}

// AwaitEnoughRequests waits until l has made enough requests to show an effect.
func (h *Fleet) AwaitEnoughRequests(l *localfleet.Load) {
	h.T.Helper()
	h.Eventually("the load", func(context.Context) error {
		if n := len(l.Answers()); n < 100 {
			return fmt.Errorf("%d answers", n)
		}
		return nil
	})
}

// AwaitAnswers waits until each load has the answers to n requests that were sent after this call.
func AwaitAnswers(t *testing.T, n int, loads ...*localfleet.Load) {
	t.Helper()
	began := time.Now()
	for _, load := range loads {
		answered := 0
		_, err := load.First(Context(t), func(a localfleet.Answer) bool {
			if a.Sent.After(began) {
				answered++
			}
			return answered == n
		})
		if err != nil {
			t.Fatalf("the load got %d answers, want %d: %v", answered, n, err)
		}
	}
}

// AssertNoFailures stops l and fails the test unless an upstream answered every request.
func (h *Fleet) AssertNoFailures(l *localfleet.Load) localfleet.Answers {
	h.T.Helper()
	time.Sleep(600 * time.Millisecond) // The load continues for a while, because a failure can follow its cause late.
	h.AwaitEnoughRequests(l)
	answers := l.Stop()
	if failed := answers.Failed(); len(failed) > 0 {
		h.T.Errorf("%d of %d requests failed, the first after %s: %v", len(failed), len(answers),
			failed[0].Sent.Sub(answers[0].Sent), failed[0].Failure())
	}
	return answers
}

// AssertAllOK is like [Fleet.AssertNoFailures], but for an application whose responses have no UUID.
func (h *Fleet) AssertAllOK(l *localfleet.Load) {
	h.T.Helper()
	answers := l.Stop()
	for _, a := range answers {
		if a.Err != nil || a.Status != http.StatusOK {
			h.T.Errorf("of %d requests one failed after %s: %v", len(answers), a.Sent.Sub(answers[0].Sent), a.Failure())
		}
	}
}

// AssertShare sends requests, and checks that the upstreams get the given percentage of them, within a tolerance. It
// returns the percentage that failed.
func (h *Fleet) AssertShare(requests int64, percent, tolerance float64, to ...*localfleet.Upstream) (failed float64) {
	h.T.Helper()
	const atOnce = 16
	client := testfleet.NewClient(h.Addresses.Listener, true)
	defer client.Close()
	var asked, reached, refused atomic.Int64
	var asking sync.WaitGroup
	for range atOnce {
		asking.Go(func() {
			for asked.Add(1) <= requests {
				a := client.Get(h.T.Context())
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
	if got := 100 * float64(reached.Load()) / float64(requests); got < percent-tolerance || got > percent+tolerance {
		h.T.Errorf("%.2f %% of the requests reached %d of %d upstreams, want %v %%", got, reached.Load(), len(to), percent)
	}
	return 100 * float64(refused.Load()) / float64(requests)
}
