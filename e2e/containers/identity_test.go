package containers

import (
	"strings"
	"testing"

	"github.com/rollcall-fleet/rollcall/e2e/harness"
)

func TestServedComposeProjectKeepsItsImplicitName(t *testing.T) {
	harness.Parallel(t)
	f := newContainerFleet(t, "docker")
	run := func(project, name string) {
		f.Sh("docker run -d -p 8080 --name " + project + "-shop-1 -l rollcall.service=" + name +
			" -l com.docker.compose.project=" + project + " -l com.docker.compose.service=shop my/shop:1")
	}
	const remedy = "write `rollcall.service: second-shop`"
	assertOnlyFirstIsServed := func() {
		t.Helper()
		f.awaitOutput("status", remedy)
		f.awaitOutput("hosts shop -o json", "first-shop-1")
		f.awaitEndpoints(1)
		if hosts := f.operate("hosts shop -o json"); strings.Contains(hosts, "second-shop-1") {
			t.Errorf("the second project is part of the service:\n%s", hosts)
		}
	}
	run("first", "")
	f.awaitEndpoints(1)
	run("second", "")
	assertOnlyFirstIsServed()

	// Everything restarts, and the second project now has the oldest container.
	f.Sh("docker rm --force first-shop-1")
	f.awaitEndpoints(0)
	f.agent.Kill()
	f.StopServer(f.server)
	f.server = f.StartOn(fleetServer, fleetEDS)
	f.startAgent()
	f.awaitOutput("status", remedy)
	run("first", "")
	assertOnlyFirstIsServed()

	f.Sh("docker rm --force second-shop-1")
	run("second", "shop")
	f.awaitEndpoints(2)
}

func TestHostNetworkContainerIsServedOnlyAtItsOwnPort(t *testing.T) {
	harness.Parallel(t)
	f := newContainerFleet(t, "docker")
	const runOnHost = "docker run -d --network host -l rollcall.service=shop "
	f.Sh("docker run -d --network host --name private my/shop:2")
	f.Sh("until ss -Hltn sport = 8080 | grep -q .; do sleep 0.1; done")
	for _, health := range []string{"tcp", "none"} {
		f.Sh(runOnHost + "--name waiting-" + health + " -l rollcall.health=" + health + " my/shop:hang")
		f.awaitOutput("status", "waiting-"+health+" on machine web-1 is not served: another program has port 8080")
		f.awaitEndpoints(0)
		f.Sh("docker rm --force waiting-" + health)
	}
	f.Sh("docker rm --force private")
	f.Sh(runOnHost + "my/shop:1")
	f.awaitEndpoints(1)
}
