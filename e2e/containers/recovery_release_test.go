package containers

import (
	"context"
	"fmt"
	"slices"
	"testing"

	"github.com/rollcall-fleet/rollcall/e2e/harness"
	"github.com/rollcall-fleet/rollcall/internal/localfleet"
)

// The health checks of every copy time out for 15 s, while other requests succeed.
func TestReleaseRecoveryFromSlowChecksLosesNoRequest(t *testing.T) {
	harness.Parallel(t)
	for _, copies := range []int{1, 2} {
		t.Run(fmt.Sprint(copies, " copies"), func(t *testing.T) {
			harness.Parallel(t)
			f := newContainerFleet(t, "docker")
			// A server that reaches no endpoint at all would keep every endpoint.
			f.Sh("docker run -d -p 8080 --name blog --label rollcall.service=blog my/shop:1")
			f.awaitServedContainer("blog")
			for i := range copies {
				f.Sh(fmt.Sprintf("%s--name shop-%d --label rollcall.health=/healthz my/shop:1", runShop, i))
			}
			f.awaitEndpoints(copies)
			f.awaitHealthyCopies(copies)

			const rate = 50
			load := localfleet.StartLoad(harness.ContextFor(t, 3*harness.Timeout), f.client, rate)
			f.Sh("docker ps --quiet --filter name=shop | xargs -P 2 -I ID docker exec ID /release write /stall")
			f.awaitHealthyCopies(0)
			f.awaitHealthyCopies(copies)
			harness.AwaitAnswers(t, 3*rate, load) // The other EDS server may probe later.
			answers := load.Stop()
			if failed := answers.Failed(); len(failed) > 0 {
				t.Errorf("%d of %d requests failed, the first after %s: %v\n%s", len(failed), len(answers),
					failed[0].Sent.Sub(answers[0].Sent), failed[0].Failure(), f.operate("history shop"))
			}
			t.Logf("%d requests were sent", len(answers))
		})
	}
}

// awaitHealthyCopies waits until n endpoints of shop are healthy at the EDS server. The others may still be in service.
func (f *containerFleet) awaitHealthyCopies(n int) {
	f.T.Helper()
	api := f.API(fleetServer)
	harness.Eventually(f.T, func(ctx context.Context) error {
		s, err := api.Service(ctx, "shop")
		healthy := slices.DeleteFunc(s.Hosts, func(h localfleet.Host) bool { return h.State != "healthy" })
		if err == nil && len(healthy) != n {
			err = fmt.Errorf("the healthy endpoints are %+v, want %d", healthy, n)
		}
		return err
	})
}
