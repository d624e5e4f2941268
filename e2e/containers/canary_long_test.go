package containers

import (
	"fmt"
	"testing"

	"github.com/rollcall-fleet/rollcall/e2e/harness"
	"github.com/rollcall-fleet/rollcall/e2e/scenarios"
	"github.com/rollcall-fleet/rollcall/internal/localfleet"
)

// runVersion returns the command that starts a container with a version tag, and with any further flags of docker run.
func runVersion(version int, flags string) string {
	return fmt.Sprintf("%s--label rollcall.tag.version=%d %s my/shop:%[2]d", runShop, version, flags)
}

func TestReleaseReplaceKeepsTheLastContainerOfASplitsGroupAndStopWarns(t *testing.T) {
	harness.Parallel(t)
	f := newContainerFleet(t, "docker")
	f.Sh(runVersion(1, "--name old"))
	f.Sh(runVersion(2, "--name canary"))
	f.awaitEndpoints(2)
	f.operate("split shop version=2 --ramp 5%/1h,100%")
	loads := scenarios.Loads{localfleet.StartLoad(harness.ContextFor(t, 5*harness.Timeout), f.client.WithPost(), 50)}

	output := f.ShExit(1, "rollcall replace shop --settle 0s -- "+runVersion(2, ""))
	t.Log(output)
	harness.AssertContains(t, output, "old must keep running: 95 % of the requests to shop would fail", "rollcall split shop auto")
	f.awaitImages("1 2", 0)
	harness.AssertNoneLost(t, loads)

	// Neither of two containers that stop together is the last of its group beforehand.
	f.Sh(runVersion(1, "--name other"))
	f.awaitEndpoints(3)
	output = f.ShExit(0, "rollcall stop --yes old other")
	t.Log(output)
	harness.AssertContains(t, output, "warning: 95 % of the requests to shop fail")
	f.awaitImages("2", 2)
}
