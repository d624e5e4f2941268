package install

import (
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/rollcall-fleet/rollcall/e2e/harness"
	"github.com/rollcall-fleet/rollcall/e2e/harness/engines"
	"github.com/rollcall-fleet/rollcall/e2e/harness/must"
	"github.com/rollcall-fleet/rollcall/e2e/harness/pebble"
	"github.com/rollcall-fleet/rollcall/e2e/harness/systemd"
	"github.com/rollcall-fleet/rollcall/e2e/harness/systemdhost"
	"github.com/rollcall-fleet/rollcall/internal/testutil/prereq"
)

// Docker's packages use socket activation, so the agent's requests wait during a restart instead of failing.
func TestReleaseRestartOfSocketActivatedDockerIsReportedButARebootIsNot(t *testing.T) {
	harness.Parallel(t)
	prereq.Program(t, "iptables", "iptables")
	programs, app := engines.FetchDocker(t), filepath.Join(t.TempDir(), "release")
	harness.GoBuild(t, "e2e/testdata/release", app)
	systemd.Reserve(t)
	f := pebble.New(t, pebble.FirstServer)
	machine := systemd.Boot(t, systemdhost.Options{Network: f.Network.Namespace(f.Index[pebble.FirstServer])})
	m := &rentedMachine{machine, f, pebble.FirstServer}
	m.installWithoutPackages()
	must.NoError(t, m.Write(harness.Context(t), "/root/release", 0o755, harness.ReadFile(t, app)))
	for name, unit := range map[string]string{
		"docker.service": "[Unit]\nRequires=docker.socket\nAfter=docker.socket\n" + strings.Replace(dockerUnit, "dockerd", "dockerd -H fd://", 1),
		"docker.socket":  "[Socket]\nListenStream=/run/docker.sock\nSocketMode=0660\n",
	} {
		must.NoError(t, m.Write(harness.Context(t), "/etc/systemd/system/"+name, 0o644, []byte(unit)))
	}
	m.sh("ln -sf " + programs + `/* /usr/bin/; systemctl enable --quiet --now docker
tar -c release | docker import -c 'ENTRYPOINT ["/release", "1"]' -c "EXPOSE 8080" - my/shop
rollcall init
run="docker run -d -p 127.0.0.1::8080 -l rollcall.service=shop"
$run --name shop-1 --restart always my/shop; $run --name shop-2 my/shop; $run --name stopped my/shop`)
	m.awaitSuccess("test $(rollcall hosts shop | grep -c ' up ') = 3")

	const stranded = "rollcall status | grep 'stopped with its container engine'"
	m.sh("docker stop stopped; systemctl restart docker")
	m.awaitSuccess(stranded)
	if notes := m.mentions(stranded, "container shop-2 "); strings.Contains(notes, "\n") {
		t.Errorf("only shop-2 has stopped with Docker, but the notes are:\n%s", notes)
	}

	m.sh("docker start shop-2")
	m.awaitSuccess("test $(rollcall hosts shop | grep -c ' up ') = 2")
	systemd.ShutDown(t, m.Machine)
	must.NoError(t, m.Reboot(harness.Context(t)))
	m.awaitSuccess("test $(rollcall hosts shop | grep -c ' up ') = 1")
	time.Sleep(35 * time.Second) // A note would come 30 s after the engine's start.
	m.sh("test $(docker inspect --format {{.State.Status}} shop-2) = exited; rollcall ping; ! " + stranded)
}
