package engines

import (
	"context"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"syscall"
	"testing"

	"github.com/rollcall-fleet/rollcall/e2e/harness"
	"github.com/rollcall-fleet/rollcall/e2e/harness/lan"
	"github.com/rollcall-fleet/rollcall/e2e/harness/must"
	"github.com/rollcall-fleet/rollcall/internal/localfleet"
	"github.com/rollcall-fleet/rollcall/internal/testutil/prereq"
)

// StartDocker starts a Docker engine with Compose on a host.
func StartDocker(m *lan.Machines, host string) *Engine {
	t := m.T
	t.Helper()
	prereq.Program(t, "iptables", "iptables")
	programs := FetchDocker(t)
	plugins := filepath.Join(m.Home, ".docker", "cli-plugins")
	must.NoError(t, os.MkdirAll(plugins, 0o700))
	// Docker starts Compose twice for each command, and Compose spends a quarter of its start on garbage collection.
	compose := harness.WrapBinary(t, harness.FetchCondaBinary(t, "docker-compose"), "export GOGC=800")
	must.NoError(t, os.Symlink(compose, filepath.Join(plugins, "docker-compose")))
	for name, text := range dockerFiles {
		must.NoError(t, os.WriteFile(filepath.Join(m.Home, name), []byte(text), 0o600))
	}
	// The group is opened through this process's root, because ip netns exec mounts another /sys.
	group := fmt.Sprintf("/proc/%d/root%s", os.Getpid(), newCgroup(t))
	with := fmt.Sprintf("env --chdir=%s -u DOCKER_HOST -u DOCKER_CONTEXT -u DOCKER_CONFIG PATH=%s:$PATH ",
		m.Home, programs)
	p := m.StartOn(host, with+"unshare --pid --mount --ipc --uts --fork --kill-child sh docker.sh "+group)
	harness.AwaitLog(t, p, "namespaces are ready")
	e := enter(m, host, p, with)
	e.AwaitReady()
	return e
}

// FetchDocker returns the directory that has Docker's programs.
func FetchDocker(t *testing.T) string {
	t.Helper()
	dir, err := harness.Fixtures.Docker(t.Context())
	if err != nil {
		prereq.Missing(t, "this test needs Docker, which scripts/fetch/docker.sh could not fetch: %v", err)
	}
	return dir
}

// dockerFiles run Docker as the first process of new namespaces, so that it leaves nothing behind. The script's
// argument is an empty cgroup. It starts dockerd again whenever that exits, unless the file /run/keep-down exists.
var dockerFiles = map[string]string{
	"daemon.json": `{"live-restore": true, "storage-driver": "overlay2"}`,
	"containerd.toml": `version = 2
disabled_plugins = ["io.containerd.grpc.v1.cri", "io.containerd.internal.v1.opt"]`,
	"docker.sh": `set -e
if [ -n "$1" ]; then
	echo 0 >"$1/cgroup.procs"
	exec unshare --cgroup sh docker.sh
fi
mount --make-rprivate /
mount -t proc proc /proc
mount -t tmpfs tmpfs /run
mount -t tmpfs tmpfs /var/lib
mount -t cgroup2 cgroup2 /sys/fs/cgroup
containerd --config containerd.toml --log-level warn &
until [ -S /run/containerd/containerd.sock ]; do sleep 0.1; done
echo namespaces are ready
while true; do
	dockerd --config-file daemon.json --containerd /run/containerd/containerd.sock --log-level warn || true
	sleep 0.2
	while [ -e /run/keep-down ]; do sleep 0.1; done
done
`,
}

// newCgroup creates an empty cgroup, which is removed once the processes of the test have been killed.
func newCgroup(t *testing.T) string {
	t.Helper()
	hierarchy := "/sys/fs/cgroup"
	if _, err := os.Stat(hierarchy + "/unified"); err == nil { // Hybrid layout with cgroup v1 and v2.
		hierarchy += "/unified"
	}
	group := must.Get(os.MkdirTemp(hierarchy, "rollcall-test-"))(t)
	t.Cleanup(func() {
		ctx, cancel := context.WithTimeout(context.Background(), harness.Timeout)
		defer cancel()
		// The kernel needs a moment to finish off the processes.
		if err := localfleet.Eventually(ctx, func(context.Context) error { return removeCgroup(group) }); err != nil {
			t.Errorf("remove the cgroup %s: %v", group, err)
		}
	})
	return group
}

func removeCgroup(group string) error {
	var dirs []string
	err := filepath.WalkDir(group, func(path string, d fs.DirEntry, err error) error {
		if err == nil && d.IsDir() {
			dirs = append(dirs, path)
		}
		return err
	})
	for _, dir := range slices.Backward(dirs) {
		if err == nil {
			err = syscall.Rmdir(dir)
		}
	}
	return err
}
