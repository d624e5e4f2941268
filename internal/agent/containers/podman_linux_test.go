package containers_test

import (
	"context"
	"log/slog"
	"net"
	"net/http"
	"net/http/httputil"
	"net/netip"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"runtime"
	"strconv"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/rollcall-fleet/rollcall/internal/agent/containers"
	"github.com/rollcall-fleet/rollcall/internal/testutil/prereq"
)

// inside prepares namespaces in which an engine leaves nothing behind, on this machine's disk or in its network, and runs
// the test there. The shell stays the first process: it waits for all orphans.
const inside = `set -e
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
ip link set lo up
ip address add 192.0.2.7/32 dev lo
"$0" "$@"`

// insideDir is the variable with the folder of the test in the namespaces.
const insideDir = "ROLLCALL_TEST_PODMAN"

// TestPodman runs real containers, behind a filter that lets four kinds of requests through.
func TestPodman(t *testing.T) {
	if dir := os.Getenv(insideDir); dir != "" {
		testPodman(t, dir)
		return
	}
	prereq.Program(t, "podman", "podman")
	prereq.Root(t, "run containers in namespaces of their own")
	dir := t.TempDir()
	build := exec.CommandContext(t.Context(), "go", "build", "-trimpath", "-ldflags=-w", "-o", filepath.Join(dir, "program"), "./testdata/program")
	build.Env = append(os.Environ(), "CGO_ENABLED=0")
	run(t, build)

	runtime.LockOSThread() // at whose end the kernel kills what runs inside
	defer runtime.UnlockOSThread()
	cmd := exec.CommandContext(t.Context(), "sh", "-c", inside, os.Args[0], "-test.run=^TestPodman$", "-test.v="+strconv.FormatBool(testing.Verbose()), "-test.timeout=5m")
	cmd.Env = append(os.Environ(), insideDir+"="+dir, "CONTAINERS_CONF="+filepath.Join(dir, "containers.conf"))
	cmd.SysProcAttr = &syscall.SysProcAttr{
		Pdeathsig: syscall.SIGKILL, Cloneflags: syscall.CLONE_NEWPID | syscall.CLONE_NEWNS | syscall.CLONE_NEWNET | syscall.CLONE_NEWIPC,
	}
	// An engine's own groups want a capability that a machine may lack.
	if err := os.WriteFile(filepath.Join(dir, "containers.conf"), []byte("[containers]\ncgroups = \"disabled\"\n[engine]\nevents_logger = \"file\"\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	t.Log(run(t, cmd))
}

func run(t *testing.T, cmd *exec.Cmd) string {
	t.Helper()
	out, err := cmd.CombinedOutput()
	if err != nil {
		t.Fatalf("%s: %v\n%s", strings.Join(cmd.Args, " "), err, out)
	}
	return strings.TrimSpace(string(out))
}

// engineClient is a real Podman.
type engineClient struct {
	*testing.T
	dir string
}

func (e engineClient) command(args ...string) *exec.Cmd {
	own := []string{"--root", filepath.Join(e.dir, "root"), "--runroot", "/run/podman-test", "--storage-driver", "vfs", "--cgroup-manager", "cgroupfs"}
	return exec.CommandContext(e.Context(), "podman", append(own, args...)...)
}

func (e engineClient) podman(args ...string) string {
	e.Helper()
	return run(e.T, e.command(args...))
}

func testPodman(t *testing.T, dir string) {
	e := engineClient{t, dir}
	recipe := filepath.Join(dir, "Containerfile")
	if err := os.WriteFile(recipe, []byte("FROM scratch\nCOPY program /program\nEXPOSE 8080\nENTRYPOINT [\"/program\"]\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	e.podman("build", "--quiet", "--tag", "program", "--file", recipe, dir)
	socket := filepath.Join(dir, "podman.sock")
	service := e.command("system", "service", "--time=0", "unix://"+socket)
	if err := service.Start(); err != nil {
		t.Fatal(err)
	}
	defer func() {
		_ = service.Process.Kill()
		_ = service.Wait()
	}()
	filter, refused := readOnlyProxy(t, socket)
	views := make(chan snapshot, 100)
	logged := new(strings.Builder)
	options := containers.Options{Socket: filter, Address: netip.MustParseAddr("192.0.2.7"), Logger: slog.New(slog.NewTextHandler(logged, nil))}
	ctx, cancel := context.WithCancel(t.Context())
	done := make(chan struct{})
	go func() {
		defer close(done)
		containers.Watch(ctx, options, func(endpoints []containers.Endpoint, refusals []containers.Refusal) {
			views <- snapshot{endpoints, refusals, time.Now()}
		})
	}()
	defer func() {
		cancel()
		<-done
		if n := refused.Load(); n > 0 {
			t.Errorf("%d other requests than those that only read", n)
		}
		if logged.Len() > 0 {
			t.Log(logged)
		}
	}()
	await(t, views, "nothing at first", func(v snapshot) bool { return len(v.endpoints) == 0 })
	named := func(names string) func(snapshot) bool { return func(v snapshot) bool { return v.String() == names } }

	start := time.Now()
	e.podman("run", "--detach", "--name", "web", "--publish", "8080", "--label", "rollcall.service=shop", "program")
	up := await(t, views, "the endpoint", named("web"))
	t.Log("known", up.at.Sub(start), "after podman run was typed")
	first := up.endpoints[0]
	for _, addr := range []netip.AddrPort{first.Member.Endpoint.Addr, first.DirectAddr} {
		wantResponse(t, addr)
	}
	e.podman("run", "--detach", "--name", "local", "--publish", "127.0.0.1::8080", "--label", "rollcall.service=shop", "program")
	if v := await(t, views, "a refusal", func(v snapshot) bool { return len(v.refusals) == 1 }); !strings.Contains(v.refusals[0].Reason, "port 8080 is published only at 127.0.0.1:") {
		t.Errorf("refused is %+v", v.refusals)
	}

	pid, err := strconv.Atoi(e.podman("inspect", "--format", "{{.State.Pid}}", "web"))
	if err != nil {
		t.Fatal(err)
	}
	start = time.Now()
	if err := syscall.Kill(pid, syscall.SIGKILL); err != nil {
		t.Fatal(err)
	}
	gone := await(t, views, "no endpoint after kill -9", named(""))
	t.Log("gone", gone.at.Sub(start), "after kill -9")
	// The kernel reports the exit before Podman has noticed it. Until then, podman start succeeds and does nothing.
	e.podman("wait", "web")
	e.podman("start", "web")
	if next := await(t, views, "the endpoint again", named("web")).endpoints[0]; next.Instance == first.Instance {
		t.Errorf("both starts are %s", next.Instance)
	}
	e.podman("kill", "--signal", "HUP", "web")
	e.podman("run", "--detach", "--name", "other", "--publish", "8080", "--label", "rollcall.service=shop", "program")
	both := await(t, views, "another one", func(v snapshot) bool { return len(v.endpoints) > 1 })
	if e := both.endpoints; !e[0].Ready || !e[1].Ready {
		t.Errorf("after SIGHUP there is %s", both)
	}
	e.podman("stop", "web")
	await(t, views, "the other one alone after podman stop", named("other"))
	e.podman("rm", "--force", "--time", "0", "other")
	await(t, views, "nothing after podman rm", named(""))

	e.podman("run", "--detach", "--name", "slow", "--publish", "8080", "--label", "rollcall.service=shop", "program", "ignore-sigterm")
	wantResponse(t, await(t, views, "the slow one", named("slow")).endpoints[0].Member.Endpoint.Addr)
	stop := e.command("stop", "--time", "600", "slow")
	if err := stop.Start(); err != nil {
		t.Fatal(err)
	}
	stopping := await(t, views, "a drain before the exit", named("slow it was told to stop (signal 15)"))
	wantResponse(t, stopping.endpoints[0].Member.Endpoint.Addr)
	_ = stop.Process.Kill()
	_ = stop.Wait()
}

func wantResponse(t *testing.T, addr netip.AddrPort) {
	t.Helper()
	client := http.Client{Transport: &http.Transport{DisableKeepAlives: true}} // A container can outlive the test.
	var err error
	for deadline := time.Now().Add(time.Minute); time.Now().Before(deadline); {
		var resp *http.Response
		if resp, err = client.Get("http://" + addr.String()); err == nil {
			_ = resp.Body.Close()
			return
		}
		time.Sleep(10 * time.Millisecond) // This paces the poll.
	}
	t.Error(err)
}

// allowedRequests are the requests that the package may send.
var allowedRequests = regexp.MustCompile(`^(/events|/containers/json|(/v4.0.0/libpod)?/containers/[0-9a-f]{64}/json)$`)

// readOnlyProxy returns a socket that passes on these requests alone, and the number of others.
func readOnlyProxy(t *testing.T, engine string) (string, *atomic.Int32) {
	proxy := httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "http", Host: "engine"})
	proxy.FlushInterval = -1
	proxy.Transport = &http.Transport{DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) {
		var d net.Dialer
		return d.DialContext(ctx, "unix", engine)
	}}
	refused := new(atomic.Int32)
	path := filepath.Join(t.TempDir(), "filter.sock")
	listener, err := net.Listen("unix", path)
	if err != nil {
		t.Fatal(err)
	}
	server := &http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Method != http.MethodGet || !allowedRequests.MatchString(r.URL.Path) {
			refused.Add(1)
			http.Error(w, "only four requests", http.StatusForbidden)
			return
		}
		proxy.ServeHTTP(w, r)
	})}
	go func() { _ = server.Serve(listener) }()
	t.Cleanup(func() { _ = server.Close() })
	return path, refused
}
