package e2e

import (
	"fmt"
	"os/exec"
	"strings"

	"github.com/rollcall-fleet/rollcall/internal/localfleet"
	"github.com/rollcall-fleet/rollcall/internal/testutil/prereq"
)

// engineHost is a host with Podman, by the name of docker, and the image my/shop.
type engineHost struct {
	*readmeHosts
	host   string
	inside string // begins a command line that is run there
}

// engines starts a container engine on each of the hosts.
func (m *readmeHosts) engines(hosts ...string) []*engineHost {
	m.t.Helper()
	must(m.t, 0, WritePodmanFiles(m.home, prereq.Program(m.t, "podman", "podman")))
	if out, err := exec.CommandContext(m.t.Context(), "go", "build", "-o", m.home, "./testdata/shop").CombinedOutput(); err != nil {
		m.t.Fatalf("%v:\n%s", err, out)
	}
	with := fmt.Sprintf("env --chdir=%[1]s PATH=%[1]s/bin:$PATH CONTAINERS_CONF=%[1]s/containers.conf CONTAINERS_STORAGE_CONF=%[1]s/storage.conf ", m.home)
	var started []*localfleet.Process
	for i, host := range hosts {
		started = append(started, m.startOn(host, fmt.Sprintf("%sunshare --pid --mount --ipc --uts --fork --kill-child sh engine.sh machine-%d", with, i+1)))
	}
	var engines []*engineHost
	for i, p := range started {
		awaitLog(m.t, p, "sha256:") // of the image
		engines = append(engines, &engineHost{m, hosts[i], fmt.Sprintf("nsenter --target %d --pid --mount --ipc --uts %s", childOf(m.t, p.PID()), with)})
	}
	return engines
}

// typeCommand runs a command line on the host.
func (e *engineHost) typeCommand(line string) *localfleet.Process {
	e.t.Helper()
	return e.startOn(e.host, e.inside+line)
}

// sh runs lines of shell on the host, and returns what they print.
func (e *engineHost) sh(lines string) string {
	e.t.Helper()
	p := e.typeCommand("sh -ec '" + lines + "'")
	if err := p.Wait(testContext(e.t, waitTimeout)); err != nil {
		e.t.Fatalf("%s: %v\n%s", lines, err, p.Log())
	}
	return strings.TrimSpace(p.Log())
}

// container runs on a host.
type container struct {
	*engineHost
	id   string
	addr string // at which others reach it
}

// runs types a command that starts a container.
func (e *engineHost) runs(line string) container {
	e.t.Helper()
	said := strings.Fields(e.sh(line + "; docker port --latest 8080"))
	_, port, _ := strings.Cut(said[len(said)-1], ":") // of 0.0.0.0:34921
	return container{e, said[0], e.addr(e.host) + ":" + port}
}
