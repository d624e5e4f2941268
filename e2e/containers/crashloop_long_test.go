package containers

import (
	"strings"
	"testing"

	"github.com/rollcall-fleet/rollcall/e2e/harness"
)

func TestReleaseStatusReportsAContainersCrashLoopButNoRoutineRestarts(t *testing.T) {
	harness.Parallel(t)
	for _, engine := range []string{"docker", "podman"} {
		t.Run(engine, func(t *testing.T) {
			harness.Parallel(t)
			f := newContainerFleet(t, engine)
			// The application exits with 2 on SIGTERM, so its exit code does not tell a restart from a crash.
			f.Sh(runShop + `--name restarted --restart always my/shop:1
docker run -d --name worker --restart always --network none --label rollcall.service=mail --entrypoint /release my/shop:1 check
for i in 1 2 3 4; do docker restart restarted; done
until [ $(docker inspect --format {{.RestartCount}} worker) -gt 3 ]; do sleep 0.1; done`)
			if status := f.operate("status"); strings.Contains(status, "crash loop") {
				t.Errorf("nothing has crashed, but the status is:\n%s", status)
			}

			f.Sh(runShop + "--name broken --restart always my/shop:exit")
			status := f.awaitOutput("status",
				"shop: container broken on machine web-1 is in a crash loop: it exited with code 1,")
			for _, name := range []string{"restarted", "worker"} {
				if strings.Contains(status, name+" on machine web-1 is in a crash loop") {
					t.Errorf("%s has not crashed, but the status is:\n%s", name, status)
				}
			}
			// Podman can fail to remove a container that it is just restarting.
			f.Sh("until docker rm --force broken; do sleep 0.1; done")
			harness.AwaitFinding(t, f.API(fleetServer), "crash_loop", "web-1/broken", false)
		})
	}
}
