package containers

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/rollcall-fleet/rollcall/client"
	"github.com/rollcall-fleet/rollcall/e2e/harness"
	"github.com/rollcall-fleet/rollcall/e2e/harness/must"
	"github.com/rollcall-fleet/rollcall/e2e/scenarios"
	"github.com/rollcall-fleet/rollcall/internal/localfleet"
)

// The ten minutes until a ramp finishes are real. It counts them on the monotonic clock, which a test cannot shift.
func TestReleaseThreeReleasesLoseNoRequestAlthoughNobodyRemovesASplit(t *testing.T) {
	harness.ParallelFirst(t)
	f := newContainerFleet(t, "docker")
	awaitRamp := func(timeout time.Duration, isReached func(client.Ramp) bool) {
		t.Helper()
		must.NoError(t, localfleet.Eventually(harness.ContextFor(t, timeout), func(ctx context.Context) error {
			time.Sleep(time.Second) // This paces the poll.
			var s client.Service
			if err := f.API(fleetServer).Get(ctx, "/edsservice/shop", &s); err != nil {
				return err
			}
			if s.Split == nil || s.Split.Ramp == nil || !isReached(*s.Split.Ramp) {
				return fmt.Errorf("the split is %+v", s.Split)
			}
			return nil
		}))
	}
	f.Sh(runVersion(1, "--name first"))
	f.awaitEndpoints(1)
	loads := scenarios.Loads{localfleet.StartLoad(harness.ContextFor(t, 30*time.Minute), f.client.WithPost(), 20)}

	// The first release is a ramp that succeeds.
	f.operate("split shop version=2:0% rest:")
	f.Sh(runVersion(2, "--name second"))
	f.awaitOutput("why shop second", "version=2 gets 0 %")
	t.Log(f.operate("split shop version=2 --ramp 5%/5s,50%/5s,100%"))
	awaitRamp(harness.Timeout, func(r client.Ramp) bool { return r.State == "done" })
	f.awaitOnly("second")
	t.Log(f.ShExit(0, "rollcall stop first; docker rm first"))
	awaitRamp(12*time.Minute, func(r client.Ramp) bool { return r.Finished })

	// The second release is an ordinary one.
	t.Log(f.ShExit(0, "rollcall replace shop --settle 1s -- "+runVersion(3, "")))
	f.awaitImages("3", 0)
	third := strings.TrimSpace(f.Sh("docker ps --format {{.Names}}"))

	// The third release is a ramp that is rolled back by hand.
	t.Log(f.operate("split shop version=4:0% rest:"))
	f.Sh(runShop + "--label rollcall.tag.version=4 --name fourth my/shop:1")
	f.awaitOutput("why shop fourth", "version=4 gets 0 %")
	t.Log(f.operate("split shop version=4 --ramp 25%/1h,100%"))
	f.awaitEndpoints(2)
	t.Log(f.operate("ramp back shop"))
	f.awaitOnly(third)
	t.Log(f.ShExit(0, "rollcall stop fourth"))
	f.awaitImages("3", 1)
	harness.AssertNoneLost(t, loads)
}
