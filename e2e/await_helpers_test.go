package e2e

import (
	"context"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/rollcall-fleet/rollcall/client"
	"github.com/rollcall-fleet/rollcall/internal/localfleet"
)

// awaitAnswers waits until each load has the answers to n requests that were sent after this call.
func awaitAnswers(t *testing.T, n int, loads ...*localfleet.Load) {
	t.Helper()
	began := time.Now()
	for _, load := range loads {
		answered := 0
		_, err := load.First(testContext(t, waitTimeout), func(a localfleet.Answer) bool {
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

// awaitDepartedMember waits until the EDS server lists a member of the gossip pool as dead or as having left.
func (h *harness) awaitDepartedMember() {
	h.t.Helper()
	h.eventually("gossip reports that a member is gone", func(ctx context.Context) error {
		var got struct{ Members []client.Member }
		if err := h.API.Get(ctx, "/members", &got); err != nil {
			return err
		}
		if !slices.ContainsFunc(got.Members, func(m client.Member) bool { return m.Liveness != "alive" }) {
			return fmt.Errorf("all %d members are alive", len(got.Members))
		}
		return nil
	})
}
