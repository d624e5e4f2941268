//go:build long

package e2e

import (
	"context"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/rollcall-fleet/rollcall/internal/localfleet"
	"github.com/rollcall-fleet/rollcall/internal/testutil/prereq"
)

// dockerFiles run Docker as the first process of new namespaces, so that it leaves nothing behind. The script's argument
// is an empty cgroup. It starts dockerd again whenever that exits, unless the file /run/keep-down exists.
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
	group := mustFunc(os.MkdirTemp(hierarchy, "rollcall-test-"))(t)
	t.Cleanup(func() {
		ctx, cancel := context.WithTimeout(context.Background(), waitTimeout)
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

// startDocker starts a Docker engine with Compose on a host.
func (m *readmeHosts) startDocker(host string) *engineHost {
	t := m.t
	t.Helper()
	prereq.Program(t, "iptables", "iptables")
	programs, err := exec.CommandContext(t.Context(), "../scripts/fetch-docker.sh").Output()
	if err != nil {
		prereq.Missing(t, "this test needs Docker, which scripts/fetch-docker.sh could not fetch: %v", err)
	}
	plugins := filepath.Join(m.home, ".docker", "cli-plugins")
	must(t, 0, os.MkdirAll(plugins, 0o700))
	must(t, 0, os.Symlink(fetchCondaBinary(t, "docker-compose", "5.5.1"), filepath.Join(plugins, "docker-compose")))
	for name, text := range dockerFiles {
		must(t, 0, os.WriteFile(filepath.Join(m.home, name), []byte(text), 0o600))
	}
	// The group is opened through this process's root, because ip netns exec mounts another /sys.
	group := fmt.Sprintf("/proc/%d/root%s", os.Getpid(), newCgroup(t))
	with := fmt.Sprintf("env --chdir=%s -u DOCKER_HOST -u DOCKER_CONTEXT -u DOCKER_CONFIG PATH=%s:$PATH ",
		m.home, strings.TrimSpace(string(programs)))
	p := m.startOn(host, with+"unshare --pid --mount --ipc --uts --fork --kill-child sh docker.sh "+group)
	awaitLog(t, p, "namespaces are ready")
	e := &engineHost{m, host, fmt.Sprintf("nsenter --target %d --pid --mount --ipc --uts %s", childOf(t, p.PID()), with)}
	e.awaitEngine()
	return e
}

// awaitEngine waits until the container engine responds.
func (e *engineHost) awaitEngine() {
	e.t.Helper()
	e.sh("until docker ps >/dev/null 2>&1; do sleep 0.1; done")
}

// exits runs lines of shell on the host, checks their exit code, and returns what they print.
func (e *engineHost) exits(code int, lines string) string {
	e.t.Helper()
	return awaitExit(e.t, e.typeCommand("sh -ec '"+lines+"'"), code)
}

func awaitExit(t *testing.T, p *localfleet.Process, code int) string {
	t.Helper()
	_ = p.Wait(testContext(t, 3*waitTimeout)) // The exit code is checked below.
	if p.ExitCode() != code {
		t.Fatalf("the exit code is %d, want %d:\n%s", p.ExitCode(), code, p.Log())
	}
	return p.Log()
}

func assertMentions(t *testing.T, text string, wanted ...string) {
	t.Helper()
	for _, want := range wanted {
		if !strings.Contains(text, want) {
			t.Errorf("%q is missing from:\n%s", want, text)
		}
	}
}

// containerFleet has an EDS server and an Envoy without retries on one host, and a container engine with an agent on
// another. The engine has the images my/shop:1, :2, :3, :exit, :hang and :fail (see testdata/release).
type containerFleet struct {
	*engineHost
	server *localfleet.Process
	agent  *localfleet.Process
	admin  *localfleet.Admin
	client *localfleet.Client
}

const (
	fleetServer  = "10.0.0.5"
	fleetMachine = "10.0.0.7"
	fleetAgent   = "rollcall agent --insecure --join 10.0.0.5 --name web-1"
	runShop      = "docker run -d -p 8080 --label rollcall.service=shop "
)

// newContainerFleet starts the fleet with the engine "docker" or "podman". The command is called docker for both.
func newContainerFleet(t *testing.T, engine string) *containerFleet {
	t.Helper()
	m := newReadmeHosts(t, fleetServer, fleetMachine)
	build := exec.CommandContext(t.Context(), "go", "build", "-o", m.home, "./testdata/release")
	build.Env = append(os.Environ(), "CGO_ENABLED=0")
	if out, err := build.CombinedOutput(); err != nil {
		t.Fatalf("%v:\n%s", err, out)
	}
	server := m.startOn(fleetServer, "rollcall eds --insecure --gossip 10.0.0.5:7946 --allow-address 10.77.0.128/25")
	f := &containerFleet{server: server}
	if engine == "docker" {
		f.engineHost = m.startDocker(fleetMachine)
	} else {
		f.engineHost = m.engines(fleetMachine)[0]
	}
	f.sh(`for tag in 1 2 3 exit hang fail; do
	tar -c release | docker import -c "ENTRYPOINT [\"/release\", \"$tag\"]" -c "EXPOSE 8080" - my/shop:$tag
done`)
	must(t, 0, server.Await(testContext(t, waitTimeout), m.api(fleetServer).Ready))
	f.startAgent()
	dial := m.network.Dialer(m.index[fleetServer])
	f.admin = localfleet.NewAdminVia(localfleet.DefaultAddresses().Admin, dial)
	f.client = localfleet.NewClientVia(localfleet.DefaultAddresses().Listener, true, dial)
	t.Cleanup(f.client.Close)
	envoy := m.startOn(fleetServer, "rollcall envoy run --service shop --no-retries")
	must(t, 0, envoy.Await(testContext(t, waitTimeout), f.admin.Ready))
	return f
}

func (f *containerFleet) startAgent() {
	f.t.Helper()
	f.agent = f.typeCommand(fleetAgent)
	awaitLog(f.t, f.agent, "connected to an EDS server")
}

// awaitEndpoints waits until Envoy has n endpoints.
func (f *containerFleet) awaitEndpoints(n int) {
	f.t.Helper()
	must(f.t, 0, localfleet.Eventually(testContext(f.t, waitTimeout), func(ctx context.Context) error {
		got, err := f.admin.HealthyAddrs(ctx, localfleet.Backend)
		if err == nil && len(got) != n {
			err = fmt.Errorf("envoy has %q, want %d endpoints", got, n)
		}
		return err
	}))
}

// awaitServedContainer waits until the agent has learned that a container is in service, which can be later than Envoy
// does. Until then, rollcall stop sees no reason to keep that container running.
func (f *containerFleet) awaitServedContainer(name string) {
	f.t.Helper()
	awaitLog(f.t, f.agent, "msg=served container="+name+" ")
}

// operate runs an operator's command on the EDS server's host, and returns what it prints.
func (f *containerFleet) operate(command string) string {
	f.t.Helper()
	p := f.startOn(fleetServer, "rollcall "+command)
	_ = p.Wait(testContext(f.t, waitTimeout)) // The exit code says whether there is a problem, and so does the output.
	return p.Log()
}

// awaitOutput repeats an operator's command until its output contains all the texts, and returns that output.
func (f *containerFleet) awaitOutput(command string, texts ...string) (output string) {
	f.t.Helper()
	must(f.t, 0, localfleet.Eventually(testContext(f.t, 2*waitTimeout), func(context.Context) error {
		output = f.operate(command)
		if slices.ContainsFunc(texts, func(text string) bool { return !strings.Contains(output, text) }) {
			return fmt.Errorf("rollcall %s does not mention all of %q:\n%s", command, texts, output)
		}
		return nil
	}))
	return output
}

// awaitImages waits until the running containers have images with these tags, and so many containers are stopped. The
// engine's list can still show a container as running just after it has stopped.
func (f *containerFleet) awaitImages(running string, stopped int) {
	f.t.Helper()
	must(f.t, 0, localfleet.Eventually(testContext(f.t, waitTimeout), func(context.Context) error {
		tags := strings.Fields(f.sh(`docker ps --format {{.Image}} | sed "s/.*://" | sort`))
		all := strings.Fields(f.sh("docker ps --all --quiet"))
		if got := strings.Join(tags, " "); got != running || len(all)-len(tags) != stopped {
			return fmt.Errorf("the images %q are running and %d containers are stopped, want %q and %d",
				got, len(all)-len(tags), running, stopped)
		}
		return nil
	}))
}
