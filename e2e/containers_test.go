package e2e

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/rollcall-fleet/rollcall/internal/testutil/prereq"
)

const (
	containersPage      = "docs/containers.md"
	containersReference = "docs/reference/containers.md"
	shopLabels          = "--label rollcall.service=shop --label rollcall.health=/healthz"
	replaceLine         = "rollcall replace shop -- docker run -d --restart unless-stopped -p 10.0.0.7::8080 " + shopLabels + " my/shop:2"
)

// containersCommands maps each command in docs/containers.md and its reference to the test that runs it.
var containersCommands = map[string]string{
	"docker run -d --restart unless-stopped -p 10.0.0.7::8080 " + shopLabels + " my/shop": "TestContainersRegisterByTheirLabels",

	"rollcall agent --check": "TestContainersRegisterByTheirLabels",

	replaceLine:                       "TestContainersAreReplacedWithoutAFailedRequest",
	"rollcall replace shop --compose": "TestLongReplicasOfComposeAreReplacedWithoutAFailedRequest",

	"for address in 10.0.0.7 10.0.0.8; do": "TestLongManualUpdatesMachinesInTurn",
	"code=0":                               "TestLongManualUpdatesMachinesInTurn",
	`ssh -tt "$address" rollcall replace shop -- docker run -d --restart unless-stopped -p "${address}::8080" ` + shopLabels + " my/shop:2 || code=$?": "TestLongManualUpdatesMachinesInTurn",
	`[ "$code" = 0 ] || [ "$code" = 5 ] || exit "$code"`: "TestManualsLoopSucceedsOnlyIfEveryMachineWasUpdated",
	"done": "TestLongManualUpdatesMachinesInTurn",

	"docker run -d --name rollcall-agent --restart always --network host --pid host --user 0 --read-only -v /var/run:/var/run:ro -v /etc/rollcall:/etc/rollcall rollcall:1.2.3 agent --join 10.0.0.5 --gossip-key-file /etc/rollcall/gossip.key": "TestLongAgentRunsInAContainer",
}

func TestContainersCommandsAreCovered(t *testing.T) {
	t.Parallel()
	assertCommandsCovered(t, containersPage, commandsOf(t, containersPage, containersReference), containersCommands)
}

// newEngine boots a machine at 10.0.0.5 that has an EDS server, and a container engine with the image my/shop: an HTTP server
// on port 8080. Podman takes the commands of Docker.
func newEngine(t *testing.T) *host {
	t.Helper()
	prereq.Program(t, "podman", "podman")
	program := filepath.Join(t.TempDir(), "program")
	build := exec.CommandContext(t.Context(), "go", "build", "-trimpath", "-ldflags=-w", "-o", program, "../internal/agent/containers/testdata/program")
	build.Env = append(os.Environ(), "CGO_ENABLED=0")
	mustFunc(build.Output())(t)
	h := newHost(t, true)
	h.write("/root/shop/program", 0o755, mustFunc(os.ReadFile(program))(t))
	// Podman's own groups want a capability that this machine may lack.
	h.write("/etc/containers/containers.conf", 0o644, []byte("[containers]\ncgroups = \"disabled\"\n"))
	h.sh(`ip link set lo up; ip address add 10.0.0.5/32 dev lo
ln -sf podman /usr/bin/docker; mkdir -p /var/lib/containers; mount -t tmpfs tmpfs /var/lib/containers; systemctl start podman.socket
printf 'FROM scratch\nCOPY program /\nEXPOSE 8080\nENTRYPOINT ["/program"]\n' | docker build --quiet --tag my/shop --file - /root/shop
mkdir -p /etc/rollcall; cd /etc/rollcall; umask 027; rollcall keygen gossip >gossip.key; chgrp rollcall gossip.key; ln -s $PWD/gossip.key /root
systemd-run --quiet -E ROLLCALL_DATA_DIR=/root/data rollcall eds --gossip 10.0.0.5:7946 --gossip-key-file /root/gossip.key; until rollcall ping; do sleep 0.1; done`)
	return h
}

// onEngineAddress adapts a command of the manual to the machine of newEngine.
func onEngineAddress(command string) string {
	return strings.ReplaceAll(command, "10.0.0.7", "10.0.0.5")
}

// awaitInService waits until a service has so many endpoints in service.
func (h *host) awaitInService(service string, endpoints int) {
	h.t.Helper()
	h.sh(fmt.Sprintf(`until [ "$(rollcall hosts %s 2>/dev/null | grep -c ' up .* yes ')" = %d ]; do sleep 0.05; done`, service, endpoints))
}

func TestContainersRegisterByTheirLabels(t *testing.T) {
	t.Parallel()
	h := newEngine(t)
	const in, run, end = "cd /root; ", "docker run -d --name shop-1 -p 9001:8080 " + shopLabels + " my/shop", "docker rm --force --time 0 "
	h.sh(in + "systemd-run --quiet --same-dir --unit agent " + commandsStarting(t, ownKeysReference, "rollcall agent")[0])
	h.sh(in + onEngineAddress(commandsStarting(t, containersPage, "docker run")[0]))
	h.awaitInService("shop", 1)
	h.sh(end + "--latest")
	h.awaitInService("shop", 0)

	h.sh(run + `
docker run -d --name shop-2 --label rollcall.service=shop my/shop
docker run -d --name cart-1 -p 9002:8080 --label rollcall.service=cart --label rollcall.health=/healthz my/shop
docker run -d --name cart-2 -p 9003:8080 --label rollcall.sevice=cart my/shop`)
	check := commandsStarting(t, containersPage, "rollcall agent")[0]
	want := printed(t, containersPage, check).text                // It is compared exactly, because the ports matter.
	const saved = " --join 10.0.0.5 --gossip-key-file gossip.key" // The page assumes a machine that has joined.
	if said := h.sh(in + check + saved + " | sed 's/ *$//; s/10.0.0.5/10.0.0.7/'"); said != strings.TrimSpace(want) {
		t.Errorf("%s\nsays\n%s\nwant\n%s", check, said, want)
	}
	h.sh("systemctl stop agent; " + end + "--all")

	// The unit of the packages.
	config := mustFunc(os.ReadFile("../packaging/config/agent.yaml"))(t)
	h.write("/etc/rollcall/agent.yaml", 0o644, append(config, "join: [10.0.0.5]\ngossip-key-file: /etc/rollcall/gossip.key\n"...))
	h.sh("systemctl start rollcall-agent; " + run)
	h.awaitInService("shop", 1)
	if log := h.sh("journalctl -o cat -p warning -u rollcall-agent | grep level= | grep -v 127.0.0.1:8080 || true"); log != "" { // which the EDS server has
		t.Errorf("it lacks a right:\n%s", log)
	}
	h.sh("systemctl stop rollcall-agent; " + end + "shop-1")
}
