package containers_test

import (
	"context"
	"encoding/json"
	"io"
	"log/slog"
	"maps"
	"net"
	"net/http"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/rollcall-fleet/rollcall/internal/agent/containers"
	"github.com/rollcall-fleet/rollcall/internal/testutil/fakedocker"
	"github.com/rollcall-fleet/rollcall/internal/testutil/leakcheck"
)

func TestMain(m *testing.M) { leakcheck.Main(m) }

// fakeEngine serves containers as Podman 4.3.1 described them, on a socket that a test can close and open again. The
// containers run as processes of the test.
type fakeEngine struct {
	*testing.T
	*fakedocker.Engine
	socket string
	routes *http.ServeMux // Leads to the Engine, except for the requests that a test has made fail.
	server *http.Server
}

func newFakeEngine(t *testing.T) *fakeEngine {
	f := &fakeEngine{T: t, Engine: fakedocker.New(), socket: filepath.Join(t.TempDir(), "engine.sock"), routes: http.NewServeMux()}
	f.routes.Handle("/", f.Engine)
	f.start()
	t.Cleanup(f.stop)
	return f
}

func (f *fakeEngine) start() {
	listener, err := net.Listen("unix", f.socket)
	if err != nil {
		f.Fatal(err)
	}
	f.server = &http.Server{Handler: f.routes}
	go func(s *http.Server) { _ = s.Serve(listener) }(f.server)
}

func (f *fakeEngine) stop() { _ = f.server.Close() }

// reject answers all further requests for a path with an error.
func (f *fakeEngine) reject(path string, status int, body string) {
	f.routes.HandleFunc(path, func(w http.ResponseWriter, _ *http.Request) { http.Error(w, body, status) })
}

func (f *fakeEngine) breakInspection(id string) {
	f.reject("/containers/"+id+"/json", http.StatusInternalServerError, `{"message":"layer does not exist"}`)
}

// run adds a container that was recorded.
func (f *fakeEngine) run(id, name string, pid int) {
	f.Helper()
	recorded, err := os.ReadFile("testdata/podman/published.json")
	if err != nil {
		f.Fatal(err)
	}
	var details fakedocker.Object
	if err := json.Unmarshal(recorded, &details); err != nil {
		f.Fatal(err)
	}
	f.Add(id, name, pid, details)
}

// sendEvent publishes an event of a container, or of its network if the attributes specify the container.
func (f *fakeEngine) sendEvent(id, action string, attributes map[string]string) {
	all, kind := map[string]string{"name": "any"}, "container"
	maps.Copy(all, attributes)
	if all["container"] != "" {
		kind, id = "network", "of-the-network"
	}
	f.Publish(kind, action, id, all)
}

// logLines are what is logged.
type logLines chan string

func (l logLines) Write(line []byte) (int, error) {
	l <- string(line)
	return len(line), nil
}

// watch runs Watch until end is called, and returns its snapshots and its log.
func (f *fakeEngine) watch() (_ <-chan snapshot, log logLines, end func()) {
	views, log := make(chan snapshot, 100), make(logLines, 100)
	ctx, cancel := context.WithCancel(f.Context())
	done := make(chan struct{})
	go func() {
		defer close(done)
		containers.Watch(ctx, f.options(log), func(e []containers.Endpoint, r []containers.Refusal) { views <- snapshot{e, r, time.Now()} })
	}()
	end = func() {
		cancel()
		<-done
	}
	f.Cleanup(end)
	return views, log, end
}

func (f *fakeEngine) options(log io.Writer) containers.Options {
	return containers.Options{Socket: f.socket, Address: netip.MustParseAddr("10.1.0.7"), Logger: slog.New(slog.NewTextHandler(log, nil))}
}

// here is in the mounts of each process, as the id of a container is in those of its own.
const here = "proc"

// snapshot holds the arguments of one Watch callback.
type snapshot struct {
	endpoints []containers.Endpoint
	refusals  []containers.Refusal
	at        time.Time
}

// await returns the next snapshot that satisfies wanted.
func await(t *testing.T, views <-chan snapshot, what string, wanted func(snapshot) bool) snapshot {
	t.Helper()
	var last snapshot
	for timeout := time.After(20 * time.Second); ; {
		select {
		case last = <-views:
			if wanted(last) {
				return last
			}
		case <-timeout:
			t.Fatalf("want %s, have %+v", what, last)
		}
	}
}

// String says of each endpoint whose it is, and why it is not ready.
func (v snapshot) String() string {
	var all []string
	for _, e := range v.endpoints {
		all = append(all, strings.TrimSpace(e.Container+" "+e.NotReadyReason))
	}
	return strings.Join(all, ", ")
}

// TestWhatBecomesOfAContainer has the answer to each thing that can happen to one.
func TestWhatBecomesOfAContainer(t *testing.T) {
	f := newFakeEngine(t)
	f.run(here, "web", os.Getpid())
	views, _, _ := f.watch()
	is := func(want string) func(snapshot) bool { return func(v snapshot) bool { return v.String() == want } }
	await(t, views, "the container", is("web"))
	for _, tt := range []struct {
		what       string
		says       map[string]any // of the container, after it
		event      string
		attributes map[string]string
		want       string
	}{
		{"docker pause", map[string]any{"State.Paused": true}, "pause", nil, "web it is paused"},
		{"docker unpause", map[string]any{"State.Paused": false}, "unpause", nil, "web"},
		{"docker network connect, which says whose it is in another place", map[string]any{"Name": "/connected"}, "connect", map[string]string{"container": here}, "connected"},
		{"docker rename", map[string]any{"Name": "/shop"}, "rename", nil, "shop"},
		{"a check of the image that has not passed yet", map[string]any{"State.Health": map[string]any{"Status": "starting"}}, "health_status: starting", nil, "shop the health check of its image has not passed yet (set the label rollcall.health to check it sooner)"},
		{"it passes", map[string]any{"State.Health": map[string]any{"Status": "healthy"}}, "health_status: healthy", nil, "shop"},
		{"it fails", map[string]any{"State.Health": map[string]any{"Status": "unhealthy"}}, "health_status", nil, "shop the health check of its image fails"},
		{"none any more", map[string]any{"State.Health": nil}, "health_status", nil, "shop"},
		{"docker stop", nil, "kill", map[string]string{"signal": "15"}, "shop it was told to stop (signal 15)"},
		{"its program ends", map[string]any{"State.Pid": 0, "State.Status": "exited"}, "die", nil, ""},
		{"docker start, or its restart policy", map[string]any{"State.Pid": os.Getpid(), "State.Status": "running", "State.StartedAt": "2030-01-01T00:00:00Z"}, "start", nil, "shop"},
		{"podman stop, while its program goes on", map[string]any{"State.Status": "stopping"}, "kill", nil, "shop it is stopping"},
		{"a crash, with a restart policy that waits", map[string]any{"State.Pid": 0, "State.Status": "restarting"}, "die", nil, ""},
	} {
		f.Set(here, tt.says)
		f.sendEvent(here, tt.event, tt.attributes)
		await(t, views, tt.what+": "+tt.want, is(tt.want))
	}
}

func TestAnotherImageUnderTheSameNameIsAnotherInstance(t *testing.T) {
	f := newFakeEngine(t)
	f.run("old", "web", os.Getpid())
	views, _, _ := f.watch()
	old := await(t, views, "the container", func(v snapshot) bool { return v.String() == "web" }).endpoints[0]
	f.Remove("old")
	f.sendEvent("old", "die", nil)
	await(t, views, "no container", func(v snapshot) bool { return v.String() == "" })
	f.run("new", "web", os.Getpid())
	f.sendEvent("new", "start", nil)
	if next := await(t, views, "the next", func(v snapshot) bool { return v.String() == "web" }).endpoints[0]; next.Instance == old.Instance {
		t.Errorf("both are %s", next.Instance)
	}
}

func TestTheEndOfAProcessNeedsNoEngine(t *testing.T) {
	f := newFakeEngine(t)
	process := exec.CommandContext(t.Context(), "sleep", "60")
	if err := process.Start(); err != nil {
		t.Fatal(err)
	}
	f.run(here, "web", process.Process.Pid)
	views, log, end := f.watch()
	await(t, views, "the container", func(v snapshot) bool { return v.String() == "web" })
	f.stop()
	if err := process.Process.Kill(); err != nil {
		t.Fatal(err)
	}
	killed := time.Now()
	gone := await(t, views, "no container", func(v snapshot) bool { return v.String() == "" })
	t.Log("noticed after", gone.at.Sub(killed))
	_ = process.Wait()
	end()
	for len(log) > 0 {
		if line := <-log; strings.Contains(line, "cannot see container processes") {
			t.Error(line)
		}
	}
}

// The engine's events can arrive so late that the container is running again when the agent inspects it.
func TestContainerThatRestartsBeforeItsExitIsReportedIsServedAgain(t *testing.T) {
	f := newFakeEngine(t)
	process := exec.CommandContext(t.Context(), "sleep", "60")
	if err := process.Start(); err != nil {
		t.Fatal(err)
	}
	f.run(here, "web", process.Process.Pid)
	views, _, _ := f.watch()
	first := await(t, views, "the container", func(v snapshot) bool { return v.String() == "web" }).endpoints[0]
	if err := process.Process.Kill(); err != nil {
		t.Fatal(err)
	}
	f.run(here, "web", os.Getpid())
	f.sendEvent(here, "die", nil)
	f.sendEvent(here, "start", nil)
	_ = process.Wait()
	await(t, views, "the new instance", func(v snapshot) bool {
		return v.String() == "web" && v.endpoints[0].Instance != first.Instance
	})
}

func TestARestartOfTheEngineLosesNothing(t *testing.T) {
	const stays, ends = "1111111111111111111111111111111111111111111111111111111111111111", "2222222222222222222222222222222222222222222222222222222222222222"
	f := newFakeEngine(t)
	f.stop()
	f.run(stays, "stays", os.Getpid())
	f.run(ends, "ends", os.Getpid())
	f.Set(ends, map[string]any{"NetworkSettings.Ports": map[string]any{"8080/tcp": []any{map[string]any{"HostPort": "1"}}}})
	views, log, end := f.watch()
	logs := func(want string) {
		t.Helper()
		if line := <-log; !strings.Contains(line, want) {
			t.Errorf("it logs %swant %q", line, want)
		}
	}
	logs("cannot watch the container engine")
	if len(views) > 0 {
		t.Errorf("without an engine it tells %q", <-views)
	}
	f.start()
	await(t, views, "both", func(v snapshot) bool { return v.String() == "ends, stays" })
	logs("cannot see container processes") // what runs is this test
	logs("reconnected to the container engine")
	f.stop()
	f.Remove(ends)
	f.start()
	await(t, views, "the one that stays", func(v snapshot) bool { return v.String() == "stays" })
	f.sendEvent(stays, "kill", map[string]string{"signal": "15"})
	await(t, views, "its end", func(v snapshot) bool { return v.String() == "stays it was told to stop (signal 15)" })
	end()
	for len(log) > 0 {
		if line := <-log; strings.Contains(line, "cannot see container processes") {
			t.Errorf("it says again: %s", line)
		}
	}
}

func TestWithoutEventsTheEngineIsAskedAgain(t *testing.T) {
	f := newFakeEngine(t)
	f.reject("/events", http.StatusForbidden, "no events")
	views, log, _ := f.watch()
	await(t, views, "nothing", func(v snapshot) bool { return v.String() == "" })
	f.run(here, "web", os.Getpid())
	await(t, views, "the container", func(v snapshot) bool { return v.String() == "web" })
	if line := <-log; !strings.Contains(line, "level=WARN") || !strings.Contains(line, "answers GET /events with 403 Forbidden") {
		t.Errorf("it logs %s", line)
	}
}

func TestListSaysWhatIsThere(t *testing.T) {
	f := newFakeEngine(t)
	f.run(here, "web", os.Getpid())
	f.run("wrong", "db", os.Getpid())
	f.Set("wrong", map[string]any{"Config.Labels": map[string]any{"rollcall.prot": "1"}})
	f.run("without", "other", os.Getpid())
	f.Set("without", map[string]any{"Config.Labels": nil})
	f.run("broken", "ill", os.Getpid())
	f.breakInspection("broken")
	log := make(logLines, 100)
	endpoints, refusals, err := containers.List(t.Context(), f.options(log))
	if len(endpoints) != 1 || endpoints[0].Container != "web" || len(refusals) != 2 || !refusals[0].InspectFailed || refusals[1].Container != "db" || err != nil {
		t.Errorf("%+v, %+v, %v", endpoints, refusals, err)
	}
	if line := <-log; !strings.Contains(line, "cannot inspect a container") || !strings.Contains(line, "layer does not exist") {
		t.Errorf("of the container that the engine cannot read it logs %s", line)
	}
	f.stop()
	if _, _, err := containers.List(t.Context(), f.options(io.Discard)); err == nil || !strings.Contains(err.Error(), "start it, or name its socket") {
		t.Errorf("without an engine: %v", err)
	}
}

// Docker says nothing of the network of a container that is in another one's.
func TestAContainerInTheNetworkOfAnother(t *testing.T) {
	f := newFakeEngine(t)
	f.run("owner", "vpn", os.Getpid())
	f.Set("owner", map[string]any{"Config.Labels": nil})
	f.run(here, "web", os.Getpid())
	f.Set(here, map[string]any{"HostConfig.NetworkMode": "container:owner", "NetworkSettings": map[string]any{"Ports": map[string]any{}, "Networks": map[string]any{}}})
	endpoints, refusals, err := containers.List(t.Context(), f.options(io.Discard))
	if len(endpoints) != 1 || endpoints[0].Member.Endpoint.Addr.Port() != 33593 || err != nil {
		t.Errorf("%+v, %+v, %v", endpoints, refusals, err)
	}
}

func TestAContainerInTheNetworkOfAnotherGetsAdviceThatTheEngineAccepts(t *testing.T) {
	noNetwork := func() map[string]any { return map[string]any{"Ports": map[string]any{}, "Networks": map[string]any{}} }
	for want, breakOwner := range map[string]func(*fakeEngine){
		"port 8080 is not published by vpn, whose network the container shares: add -p 10.1.0.7::8080 to vpn": func(f *fakeEngine) {
			f.Set("owner", map[string]any{"NetworkSettings.Ports": map[string]any{}, "HostConfig.PortBindings": nil})
		},
		"vpn, which is not running: start vpn": func(f *fakeEngine) {
			f.Set("owner", map[string]any{"State.Pid": 0, "NetworkSettings": noNetwork()})
		},
		"has been removed or recreated: recreate this container too": func(f *fakeEngine) { f.Remove("owner") },
	} {
		f := newFakeEngine(t)
		f.run("owner", "vpn", os.Getpid())
		f.Set("owner", map[string]any{"Config.Labels": nil})
		f.run(here, "web", os.Getpid())
		f.Set(here, map[string]any{
			"HostConfig.NetworkMode": "container:owner", "NetworkSettings": noNetwork(),
			"Config.Labels": map[string]any{"rollcall.service": "shop", "rollcall.port": "8080"},
		})
		breakOwner(f)
		_, refusals, err := containers.List(t.Context(), f.options(io.Discard))
		if len(refusals) != 1 || !strings.Contains(refusals[0].Reason, want) {
			t.Errorf("%+v, %v, want %q", refusals, err, want)
		}
	}
}
