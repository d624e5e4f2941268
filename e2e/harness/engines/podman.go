package engines

import (
	"fmt"

	"github.com/rollcall-fleet/rollcall/e2e/harness"
	"github.com/rollcall-fleet/rollcall/e2e/harness/lan"
	"github.com/rollcall-fleet/rollcall/e2e/harness/must"
	"github.com/rollcall-fleet/rollcall/e2e/harness/podman"
	"github.com/rollcall-fleet/rollcall/internal/localfleet"
	"github.com/rollcall-fleet/rollcall/internal/testutil/prereq"
)

// StartPodman starts Podman on each of the hosts, with the image my/shop.
func StartPodman(m *lan.Machines, hosts ...string) []*Engine {
	m.T.Helper()
	must.NoError(m.T, podman.WriteFiles(m.Home, prereq.Program(m.T, "podman", "podman")))
	harness.GoBuild(m.T, "e2e/testdata/shop", m.Home)
	with := fmt.Sprintf("env --chdir=%[1]s PATH=%[1]s/bin:$PATH "+
		"CONTAINERS_CONF=%[1]s/containers.conf CONTAINERS_STORAGE_CONF=%[1]s/storage.conf ", m.Home)
	var started []*localfleet.Process
	for i, host := range hosts {
		line := fmt.Sprintf("%sunshare --pid --mount --ipc --uts --fork --kill-child sh engine.sh machine-%d", with, i+1)
		started = append(started, m.StartOn(host, line))
	}
	var engines []*Engine
	for i, p := range started {
		harness.AwaitLog(m.T, p, "sha256:") // The image has been imported.
		engines = append(engines, enter(m, hosts[i], p, with))
	}
	return engines
}
