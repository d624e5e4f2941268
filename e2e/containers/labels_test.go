package containers

import (
	"strings"
	"testing"

	"github.com/rollcall-fleet/rollcall/e2e/harness"
	"github.com/rollcall-fleet/rollcall/e2e/harness/docs"
	"github.com/rollcall-fleet/rollcall/e2e/harness/systemd"
)

const (
	shopLabels   = "--label rollcall.service=shop --label rollcall.health=/healthz"
	replaceLine  = "rollcall replace shop -- docker run -d --restart unless-stopped -p 10.0.0.7::8080 " + shopLabels + " my/shop:2"
	rollbackLine = "rollcall replace shop --settle 0s -- docker run -d --restart unless-stopped -p 10.0.0.7::8080 " + shopLabels + " my/shop:1"
)

// containersCommands maps each command on the page about containers to the test that runs it.
var containersCommands = map[string]string{
	"docker run -d --restart unless-stopped -p 10.0.0.7::8080 " + shopLabels + " my/shop": "TestContainersRegisterByTheirLabels",

	"rollcall agent --check": "TestContainersRegisterByTheirLabels",

	"rollcall route set shop.example.org shop": "TestReleaseReplacePrintsTheCommandThatRestoresAMistypedRoute",

	replaceLine:                       "TestContainersAreReplacedWithoutAFailedRequest",
	"rollcall replace shop --compose": "TestReleaseReplicasOfComposeAreReplacedWithoutAFailedRequest",

	rollbackLine: "TestReleaseManualRollsBackAFinishedUpdate",

	"for address in 10.0.0.7 10.0.0.8; do": "TestReleaseManualUpdatesMachinesInTurn",
	"code=0":                               "TestReleaseManualUpdatesMachinesInTurn",
	`ssh -tt "$address" rollcall replace shop -- docker run -d --restart unless-stopped -p "${address}::8080" ` + shopLabels + " my/shop:2 || code=$?": "TestReleaseManualUpdatesMachinesInTurn",
	`[ "$code" = 0 ] || [ "$code" = 5 ] || exit "$code"`: "TestManualsLoopSucceedsOnlyIfEveryMachineWasUpdated",
	"done": "TestReleaseManualUpdatesMachinesInTurn",

	"docker run -d --name rollcall-agent --restart always --network host --pid host --cgroupns host --user 0 --read-only -v /var/run:/var/run:ro -v /etc/rollcall:/etc/rollcall rollcall:1.2.3 agent --join 10.0.0.5 --gossip-key-file /etc/rollcall/gossip.key": "TestReleaseAgentRunsInAContainer",
}

func TestContainersCommandsAreCovered(t *testing.T) {
	harness.Parallel(t)
	docs.AssertCovered(t, docs.ContainersPage, docs.Commands(t, docs.ContainersPage), containersCommands)
}

func TestContainersRegisterByTheirLabels(t *testing.T) {
	harness.Parallel(t)
	h := systemd.NewPodmanHost(t)
	const in, run, end = "cd /root; ", "docker run -d --name shop-1 -p 9001:8080 " + shopLabels + " my/shop", "docker rm --force --time 0 "
	h.Sh(in + "systemd-run --quiet --same-dir --unit agent " + docs.Command(t, docs.OwnKeysSection, "rollcall agent"))
	h.Sh(in + systemd.OnPodmanHost(docs.Command(t, docs.ContainersPage, "docker run -d --restart")))
	h.AwaitInService("shop", 1)
	h.Sh(end + "--latest")
	h.AwaitInService("shop", 0)

	h.Sh(run + `
docker run -d --name shop-2 --label rollcall.service=shop my/shop
docker run -d --name cart-1 -p 9002:8080 --label rollcall.service=cart --label rollcall.health=/healthz my/shop
docker run -d --name cart-2 -p 9003:8080 --label rollcall.sevice=cart my/shop`)
	check := docs.Command(t, docs.ContainersPage, "rollcall agent")
	want := docs.Printed(t, docs.ContainersPage, check).Text      // It is compared exactly, because the ports matter.
	const saved = " --join 10.0.0.5 --gossip-key-file gossip.key" // The page assumes a machine that has joined.
	if said := h.Sh(in + check + saved + " | sed 's/ *$//; s/10.0.0.5/10.0.0.7/'"); said != strings.TrimSpace(want) {
		t.Errorf("%s\nsays\n%s\nwant\n%s", check, said, want)
	}
	h.Sh("systemctl stop agent; " + end + "--all")

	// The unit of the packages.
	config := harness.ReadFile(t, "packaging/config/agent.yaml")
	h.WriteFile("/etc/rollcall/agent.yaml", 0o644, append(config, "join: [10.0.0.5]\ngossip-key-file: /etc/rollcall/gossip.key\n"...))
	h.Sh("systemctl start rollcall-agent; " + run)
	h.AwaitInService("shop", 1)
	if log := h.Sh("journalctl -o cat -p warning -u rollcall-agent | grep level= | grep -v 127.0.0.1:8080 || true"); log != "" { // which the EDS server has
		t.Errorf("it lacks a right:\n%s", log)
	}
	h.Sh("systemctl stop rollcall-agent; " + end + "shop-1")
}
