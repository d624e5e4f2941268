package containers

import (
	"testing"
	"time"

	"github.com/rollcall-fleet/rollcall/client"
	"github.com/rollcall-fleet/rollcall/e2e/harness"
	"github.com/rollcall-fleet/rollcall/e2e/harness/must"
)

// Nothing drains the containers here, and they have no version tag. Docker gives each a new port whenever it starts.
func TestReleaseTimelineTellsARecreatedContainerFromAReboot(t *testing.T) {
	harness.Parallel(t)
	f := newContainerFleet(t, "docker")
	f.Sh(runShop + "--name shop my/shop:1; docker run -d -p 8080 --name cart --label rollcall.service=cart my/shop:1")
	f.awaitOutput("status", "2 of 2 in service")

	f.Sh("docker stop shop; docker rm shop; " + runShop + "--name shop my/shop:2")
	f.awaitDeploysAndReboots(1, 0)

	f.agent.Kill()
	f.Sh("docker stop shop cart")
	f.awaitOutput("status", "0 of ")
	time.Sleep(16 * time.Second) // A machine that returns within 15 s cannot have rebooted.
	f.Sh("docker start shop cart")
	f.startAgent()
	f.awaitOutput("status", "2 of 2 in service")
	f.awaitDeploysAndReboots(1, 1)

	var timeline client.Timeline
	must.NoError(t, f.API(fleetServer).Get(harness.Context(t), "/timeline", &timeline))
	if deploy := timeline.Deploys[0]; deploy.Service != "shop" || deploy.AfterFailure {
		t.Errorf("the deploy is %+v", deploy)
	}
	if reboot := timeline.Reboots[0]; reboot.Machine != "web-1" || reboot.Went != 2 || reboot.SameProcesses {
		t.Errorf("the reboot is %+v", reboot)
	}
}
