package containers

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/rollcall-fleet/rollcall/e2e/harness"
	"github.com/rollcall-fleet/rollcall/e2e/harness/lan"
	"github.com/rollcall-fleet/rollcall/e2e/harness/must"
	"github.com/rollcall-fleet/rollcall/e2e/harness/testfleet"
	"github.com/rollcall-fleet/rollcall/e2e/scenarios"
	"github.com/rollcall-fleet/rollcall/internal/localfleet"
	"github.com/rollcall-fleet/rollcall/internal/testutil/prereq"
)

// replacing gives a machine a container engine that leaves nothing behind, on this machine's disk or in its network, with two
// containers, and replaces them one after the other once a file says so.
const replacing = `set -e
mount --make-rprivate /
mount -t proc proc /proc
mount -t tmpfs tmpfs /run
mount -t tmpfs tmpfs /var/lib
mkdir -p /run/lock /run/cni /var/lib/cni
if [ -d /etc/cni/net.d ]; then
	cp /etc/cni/net.d/*.conflist /run/cni
	mount --bind /run/cni /etc/cni/net.d
fi
mount -t cgroup2 cgroup2 /sys/fs/cgroup
export CONTAINERS_CONF=$PWD/containers.conf CONTAINERS_STORAGE_CONF=$PWD/storage.conf DOCKER_HOST=unix://$PWD/engine.sock
tar -c abrupt | podman import --quiet --change 'ENTRYPOINT ["/abrupt"]' --change 'EXPOSE 8080' - my/shop
podman system service --time 0 $DOCKER_HOST &
rollcall agent --insecure --join 10.0.0.5 --gossip 10.0.0.7:7946 --name web-1 &
mkdir bin
ln -s "$(command -v podman)" bin/docker
PATH=$PWD/bin:$PATH
docker tag my/shop my/shop:2
docker run -d -p 8080 --label rollcall.service=shop my/shop
docker run -d -p 8080 --label rollcall.service=shop my/shop
until [ -e replace ]; do sleep 0.05; done
. ./update.sh
echo all were replaced
wait
`

// TestContainersAreReplacedWithoutAFailedRequest has two Envoys, of which one reports no requests.
func TestContainersAreReplacedWithoutAFailedRequest(t *testing.T) {
	harness.Parallel(t)
	prereq.Program(t, "podman", "podman")
	const eds, machine, reports, silent = "10.0.0.5", "10.0.0.7", "10.0.0.8", "10.0.0.9"
	m := lan.New(t, eds, machine, reports, silent)
	for name, text := range map[string]string{
		"replace.sh":      m.Renames.Replace(replacing),
		"update.sh":       strings.Replace(m.Renames.Replace(replaceLine), " -- ", " --settle 0s -- ", 1),                              // The drain must meet the slow requests.
		"containers.conf": "[containers]\ncgroups = \"disabled\"\n[engine]\ncgroup_manager = \"cgroupfs\"\nevents_logger = \"file\"\n", // a machine may lack the capability for an engine's groups
		"storage.conf":    "[storage]\ndriver = \"vfs\"\nrunroot = \"/run/containers\"\ngraphroot = \"/var/lib/containers\"\n",
	} {
		must.NoError(t, os.WriteFile(filepath.Join(m.Home, name), []byte(text), 0o600))
	}
	harness.GoBuild(t, "e2e/testdata/abrupt", m.Home)
	m.StartOnlyServer(eds, "rollcall eds --insecure --gossip 10.0.0.5:7946 --xds 10.0.0.5:18000")
	p := m.StartOn(machine, "unshare --pid --mount --ipc --fork --kill-child sh replace.sh")
	var (
		loads  scenarios.Loads
		slow   []*testfleet.Client
		admins []*testfleet.Admin
	)
	for _, e := range []struct{ host, without, slow string }{{reports, "nothing", "/1500ms"}, {silent, "load_stats_config", "/3s"}} {
		host := e.host
		m.StartOn(host, `sh -c "rollcall envoy bootstrap --no-retries --service shop --eds 10.0.0.5:18000 | sed '/`+e.without+`/,/transport_api_version/d' > `+host+`.yaml; exec $ENVOY --log-level warn --concurrency 1 -c `+host+`.yaml"`)
		dial := m.Dialer(host)
		admin, c := testfleet.NewAdminVia(localfleet.DefaultAddresses().Admin, dial), testfleet.NewClientVia(localfleet.DefaultAddresses().Listener, true, dial)
		t.Cleanup(c.Close)
		must.NoError(t, p.Await(harness.Context(t), func(ctx context.Context) error {
			served, err := admin.HealthyAddrs(ctx, localfleet.Backend)
			if err == nil && len(served) != 2 {
				err = fmt.Errorf("envoy has %q, want two containers", served)
			}
			return err
		}))
		slow, admins = append(slow, c.WithPost().WithPath(e.slow)), append(admins, admin)
		loads = append(loads, localfleet.StartLoad(harness.ContextFor(t, 6*harness.Timeout), c.WithPath("/20ms"), 50), localfleet.StartLoad(harness.ContextFor(t, 6*harness.Timeout), c.WithPost().WithPath("/20ms"), 50))
	}
	answers := make(chan localfleet.Answer, 20)
	for i := range cap(answers) {
		go func() { answers <- slow[i%len(slow)].Get(harness.Context(t)) }()
	}
	for _, admin := range admins {
		must.NoError(t, p.Await(harness.Context(t), func(ctx context.Context) error {
			// On a busy machine the first slow requests can finish before this check sees all of them in flight.
			active, err := admin.ActiveRequests(ctx, localfleet.Backend)
			if want := cap(answers) / len(admins); err == nil && active < want && len(answers) == 0 {
				err = fmt.Errorf("envoy has %d requests in flight, want %d", active, want)
			}
			return err
		}))
	}
	must.NoError(t, os.WriteFile(filepath.Join(m.Home, "replace"), nil, 0o600))
	for range cap(answers) {
		if err := (<-answers).Failure(); err != nil {
			t.Errorf("a request that was in flight failed: %v", err)
		}
	}
	harness.AwaitLog(t, p, "[1/2] stopped") // Each step has its own time limit, because Podman is slow on a busy machine.
	harness.AwaitLog(t, p, "all were replaced")
	harness.AssertNoneLost(t, loads)
}
