package containers

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/rollcall-fleet/rollcall/e2e/harness"
	"github.com/rollcall-fleet/rollcall/e2e/harness/docs"
	"github.com/rollcall-fleet/rollcall/e2e/harness/engines"
	"github.com/rollcall-fleet/rollcall/e2e/harness/must"
	"github.com/rollcall-fleet/rollcall/internal/localfleet"
)

// createMacvlan creates the network lan, whose containers have addresses in the network of the hosts.
const createMacvlan = "docker network create --driver macvlan --subnet 10.77.0.0/24 --ip-range 10.77.0.128/25 " +
	"--gateway 10.77.0.254 -o parent=eth0 lan"

func forBothEngines(t *testing.T, test func(t *testing.T, f *containerFleet)) {
	for _, engine := range []string{"docker", "podman"} {
		t.Run(engine, func(t *testing.T) {
			harness.Parallel(t)
			test(t, newContainerFleet(t, engine))
		})
	}
}

func TestLongStopKeepsTheOldContainerIfTheNewOneIsBroken(t *testing.T) {
	harness.Parallel(t)
	forBothEngines(t, func(t *testing.T, f *containerFleet) {
		f.Sh(runShop + "--name old my/shop:1")
		f.awaitServedContainer("old")
		// A command that waited instead of refusing at once would exceed the test's time limit.
		const stopOld = "\nrollcall stop --start-timeout 1h old"
		harness.AssertContains(t, f.ShExit(4, runShop+"--name exits my/shop:exit"+stopOld), "exits, the newest container of shop, has exited", "--yes")
		// The first refusal shows that the agent has seen this container, which leaves no trace in the engine.
		harness.AssertContains(t, f.ShExit(4, runShop+"--name gone --rm my/shop:hang; rollcall stop --start-timeout 1s old"), "gone, the newest container of shop, is not in service yet")
		f.Sh("kill -9 $(docker inspect --format {{.State.Pid}} gone); while docker container inspect gone >/dev/null; do sleep 0.1; done")
		harness.AssertContains(t, f.ShExit(4, stopOld), "gone, the newest container of shop, has exited")
		harness.AssertContains(t, f.ShExit(4, runShop+"--name typo --label rollcall.wieght=2 my/shop:2"+stopOld), "was refused", "did you mean rollcall.weight")
		harness.AssertContains(t, f.ShExit(4, runShop+"--name hangs my/shop:hang; rollcall stop --start-timeout 2s old"), "hangs, the newest container of shop, is not in service yet")
		f.Sh("rollcall stop hangs; rollcall stop typo")

		f.Sh(runShop + "--name crashes my/shop:2")
		f.awaitEndpoints(2)
		f.Sh("kill -9 $(docker inspect --format {{.State.Pid}} crashes)")
		f.awaitEndpoints(1)
		harness.AssertContains(t, f.ShExit(4, stopOld), "crashes, the newest container of shop, has exited")
		f.awaitImages("1", 4)
		harness.AssertContains(t, f.ShExit(0, "rollcall stop --yes old"), "warning: shop now has no container in service on this machine")
		f.awaitImages("", 5)
	})
}

// Podman 4.3 does not reliably announce a stop, so this applies to Docker only.
func TestReleasePlainStopIsNotRecordedAsACrash(t *testing.T) {
	harness.Parallel(t)
	f := newContainerFleet(t, "docker")
	f.Sh("for i in 1 2 3 4 5; do " + runShop + "--name shop-$i my/shop:1; done")
	f.awaitEndpoints(5)
	f.Sh("docker stop shop-1; docker stop shop-2 shop-3 shop-4")
	f.awaitEndpoints(1)
	harness.Eventually(t, func(context.Context) error {
		if status := f.operate("status"); !strings.Contains(status, "all is well") || strings.Contains(status, "down") {
			return fmt.Errorf("rollcall status says:\n%s", status)
		}
		return nil
	})
	harness.Eventually(t, func(context.Context) error {
		history := f.operate("history shop")
		if strings.Count(history, "it has left")+strings.Count(history, "it is about to leave") < 4 {
			return fmt.Errorf("the history does not have four deliberate stops:\n%s", history)
		}
		return nil
	})

	f.Sh(runShop + "--name crashes my/shop:1")
	f.awaitEndpoints(2)
	f.Sh("kill -9 $(docker inspect --format {{.State.Pid}} crashes)")
	f.awaitOutput("status", "1 of 2 endpoints went down")

	// A new agent learns from Docker's past events that the newest container has not crashed. It reads them in the
	// background, so the command is repeated. The container old starts after the crash above, which therefore has no
	// bearing on whether it may stop.
	f.Sh(runShop + "--name old my/shop:1; " + runShop + "--name stopped my/shop:1")
	f.awaitEndpoints(3)
	f.agent.Kill()
	f.Sh("docker stop stopped")
	f.startAgent()
	f.awaitServedContainer("old")
	f.Sh("until rollcall stop old; do sleep 0.5; done")
}

// The image's first HEALTHCHECK runs after 15 seconds, which is longer than a drain may take.
func TestReleaseDockerHealthCheckIsWaitedForAndSurvivesLiveRestore(t *testing.T) {
	harness.Parallel(t)
	f := newContainerFleet(t, "docker")
	f.Sh(`printf "FROM my/shop:2\nHEALTHCHECK --interval=15s CMD [\"/release\", \"check\"]\n" | DOCKER_BUILDKIT=0 docker build --tag my/shop:checked -`)
	f.Sh(runShop + "--name old my/shop:1")
	f.awaitServedContainer("old")
	// The new container gets an address of its own, because a published port refuses connections for a moment while
	// Docker starts. If a health check happened to run then, the endpoint would rightly be removed.
	f.Sh(createMacvlan)
	const runNew = "docker run -d --name new --network lan --label rollcall.service=shop my/shop:checked"
	harness.AssertContains(t, f.ShExit(0, runNew+"; rollcall stop old"), "the health check of its image has not passed yet", "drained after")
	harness.Eventually(t, func(ctx context.Context) error {
		ports, err := f.admin.HostPorts(ctx, localfleet.Backend) // This includes an endpoint that is draining.
		if err == nil && len(ports) != 1 {
			err = fmt.Errorf("envoy has endpoints on the ports %v, want only the new container", ports)
		}
		return err
	})
	f.awaitEndpoints(1)
	changes := must.Get(f.admin.MembershipChanges(t.Context(), localfleet.Backend))(t)

	f.stopDockerd()
	harness.AwaitLog(t, f.agent, "cannot watch the container engine")
	f.startDockerd()
	t.Log("after the restart, Docker calls the container", f.Sh("docker inspect --format {{.State.Health.Status}} new"))
	harness.AwaitLog(t, f.agent, "reconnected to the container engine")
	f.Sh(`until [ "$(docker inspect --format {{.State.Health.Status}} new)" = healthy ]; do sleep 0.2; done`)
	if after := must.Get(f.admin.MembershipChanges(t.Context(), localfleet.Backend))(t); after != changes {
		t.Errorf("the endpoints of Envoy changed %d times", after-changes)
	}
	if history := f.operate("history shop"); strings.Contains(history, "unhealthy") {
		t.Errorf("a check that had not run counted as failed:\n%s", history)
	}
}

// stopDockerd stops the test's own Docker daemon. Its containers keep running, because of live-restore.
func (f *containerFleet) stopDockerd() {
	f.Sh("touch /run/keep-down; pid=$(cat /run/docker.pid); kill $pid; while [ -e /proc/$pid ]; do sleep 0.1; done")
}

func (f *containerFleet) startDockerd() {
	f.Sh("rm /run/keep-down")
	f.AwaitReady()
}

func TestReleaseAgentInADockerContainerReportsALostEngineAndRecovers(t *testing.T) {
	harness.Parallel(t)
	f := newContainerFleet(t, "docker")
	f.agent.Kill()
	f.Sh("mkdir image; cp " + filepath.Join(filepath.Dir(harness.Binary), "rollcall-eds") + ` image/rollcall
tar -C image -c rollcall | docker import -c "ENTRYPOINT [\"/rollcall\"]" - rollcall:1.2.3`)
	// This fleet has no keys, and the test must not create /etc/rollcall on the real machine.
	f.Sh(strings.NewReplacer("-v /etc/rollcall:/etc/rollcall", "", "--gossip-key-file /etc/rollcall/gossip.key", "--insecure --name web-1").
		Replace(docs.Command(t, docs.ContainersPage, "docker run -d --name rollcall-agent")))
	f.Sh(runShop + "my/shop:1")
	f.awaitEndpoints(1)
	// Unlike docker exec, nsenter works while the engine is down.
	healthcheck := "nsenter --target " + f.Sh("docker inspect --format {{.State.Pid}} rollcall-agent") + " --mount /rollcall healthcheck"
	f.Sh(healthcheck)

	f.stopDockerd()
	f.awaitOutput("status", "the agent on machine web-1 has lost its container engine")
	harness.AssertContains(t, f.ShExit(1, healthcheck), "has lost its container engine")
	f.startDockerd()
	f.Sh(runShop + "my/shop:1")
	f.awaitEndpoints(2)
	f.awaitOutput("status", "all is well")
	f.Sh(healthcheck)
	f.Sh("DOCKER_HOST=unix:///run/docker.sock rollcall replace shop --settle 0s -- " + runShop + "my/shop:2")
}

func TestReleaseCommandsRefuseAnEngineThatTheAgentDoesNotWatch(t *testing.T) {
	harness.Parallel(t)
	f := newContainerFleet(t, "docker")
	f.Sh(runShop + "--name shop-1 my/shop:1")
	f.awaitEndpoints(1)
	// Nothing listens at this port of the test's own network namespace.
	const elsewhere = "tcp://127.0.0.1:2375"
	harness.AssertContains(t, f.ShExit(2, "DOCKER_HOST="+elsewhere+" rollcall stop shop-1"), "DOCKER_HOST selects", elsewhere, "/run/docker.sock")
	f.Sh("docker context create other --docker host=" + elsewhere + "; docker context use other")
	harness.AssertContains(t, f.ShExit(2, "rollcall stop shop-1"), `the Docker context "other" selects`)
	harness.AssertContains(t, f.ShExit(2, "rollcall replace shop -- "+runShop+"my/shop:2"), `the Docker context "other" selects`)
	harness.AssertContains(t, f.ShExit(0, fleetAgent+" --check"), "the docker command uses another container engine", "shop-1")
	f.Sh("rollcall replace shop --settle 0s --containers /run/docker.sock -- " + runShop + "my/shop:2; docker context use default")
	f.awaitImages("2", 0)
}

func TestLongDockerContainersAreServedOrExplained(t *testing.T) {
	harness.Parallel(t)
	f := newContainerFleet(t, "docker")
	f.Sh(createMacvlan)
	f.Sh("docker run -d --name on-lan --network lan --label rollcall.service=shop my/shop:1")
	f.awaitEndpoints(1)
	if answer := f.client.Get(t.Context()); answer.Failure() != nil {
		t.Errorf("the macvlan container does not answer through Envoy: %v", answer.Failure())
	}

	must.NoError(t, os.WriteFile(filepath.Join(f.Home, "compose.yaml"), []byte(replacedComposeFile), 0o600))
	f.Sh(`TAG=2 docker compose run --detach --service-ports --name one-off shop
` + runShop + `--name disabled --label rollcall.enable=false my/shop:2
` + runShop + `--name hangs my/shop:hang
docker network create --internal inside
` + runShop + `--name internal --network inside my/shop:2
docker run -d --name udp -p 8080/udp --label rollcall.service=dns my/shop:2`)
	reasons := []string{
		"container hangs on machine web-1 is not served: its health check (tcp) has not passed yet",
		"container internal on machine web-1 is not served", "--internal network",
	}
	f.awaitOutput("hosts shop", reasons...)
	f.awaitOutput("hosts dns", "container udp on machine web-1 is not served", "only for UDP")
	f.awaitOutput("hosts", reasons...)
	if status := f.awaitOutput("status", reasons...); strings.Contains(status, "one-off") || strings.Contains(status, "disabled") {
		t.Errorf("a container that should be skipped is listed:\n%s", status)
	}
	f.awaitEndpoints(1)
	f.Sh("docker rm --force on-lan")
	f.awaitEndpoints(0)
}

// The test stands in for a reboot by cutting the machine off while another container takes over the port.
func TestReleaseRebootedDockerMachineStaysOutUntilItsAgentIsBack(t *testing.T) {
	harness.Parallel(t)
	f := newContainerFleet(t, "docker")
	f.Sh("docker run -d --name shop -p 9001:8080 --label rollcall.service=shop my/shop:1")
	f.awaitEndpoints(1)
	cut := func(disconnect bool) { must.NoError(t, f.Network.Cut(t.Context(), f.Index[fleetMachine], disconnect)) }

	f.agent.Kill()
	f.awaitOutput("status", "problem: the agent on machine web-1", "has not responded")
	cut(true)
	harness.AwaitLog(t, f.server, "machine is unreachable and has no connected agent")
	f.Sh("docker rm --force shop; docker run -d --name cart -p 9001:8080 --label rollcall.service=cart my/shop:2")
	cut(false)
	f.awaitOutput("status", "the agent of machine web-1 has not returned after an outage")
	f.awaitEndpoints(0)

	f.startAgent()
	f.Sh(runShop + "--name shop my/shop:1")
	f.awaitEndpoints(1)
	if answer := f.client.Get(t.Context()); answer.Header.Get("X-Release") != "1" {
		t.Errorf("a request for shop is answered by another container: %v, %v", answer.Header, answer.Failure())
	}
	f.awaitOutput("hosts cart", ":9001")
	f.awaitOutput("status", "2 of 2 in service, 0 lost") // The old port of shop is not listed as down.
	f.awaitDeploysAndReboots(0, 1)
}

// The machine's agent is dead, and one of two EDS servers is cut off from everything for a while.
func TestReleaseMachineThatOnlyOneServerLostReturnsToService(t *testing.T) {
	harness.Parallel(t)
	s := newShops(t, "")
	c := s.machines[0].Run(engines.RunCommand)
	s.awaitContainers(c)
	s.agents[0].Kill()
	for _, server := range []string{"10.0.0.5", "10.0.0.6"} {
		harness.AwaitFinding(t, s.API(server), "late", "machine-1", true)
	}
	must.NoError(t, s.Network.Cut(t.Context(), s.Index["10.0.0.6"], true))
	harness.AwaitLog(t, s.servers[1], "machine is unreachable and has no connected agent")
	must.NoError(t, s.Network.Cut(t.Context(), s.Index["10.0.0.6"], false))
	harness.AwaitLog(t, s.servers[1], "machine answers again and has not rebooted")
	for _, server := range []string{"10.0.0.5", "10.0.0.6"} {
		s.AwaitEndpoint(s.servers[1], s.API(server), "shop", s.Addr(c.Host))
	}
	s.awaitContainers(c)
}
