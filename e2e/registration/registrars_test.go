package registration

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/rollcall-fleet/rollcall/e2e/harness"
	"github.com/rollcall-fleet/rollcall/e2e/harness/must"
	words "github.com/rollcall-fleet/rollcall/fleet"
	"github.com/rollcall-fleet/rollcall/internal/localfleet"
	"github.com/rollcall-fleet/rollcall/internal/testutil/prereq"
)

// addRegistrar registers a program on port, and waits until the EDS server has it.
func addRegistrar(h *harness.Fleet, port int, args ...string) *localfleet.Process {
	h.T.Helper()
	known := func(ctx context.Context) (ids []string) {
		svc, err := h.API.Service(ctx, h.Service)
		must.NoError(h.T, err)
		for _, host := range svc.Hosts {
			ids = append(ids, host.ID)
		}
		return ids
	}
	before := known(harness.Context(h.T)) // one that has just ended may be among them
	p := h.StartRollcall(h.T.TempDir(), append([]string{"register", "--service", h.Service, "--address", localfleet.LoopbackAddr(port),
		"--join", h.Addresses.Gossip, "--fleet", h.Pool}, args...)...)
	h.Eventually("a registrar is known", func(ctx context.Context) error {
		for _, id := range known(ctx) {
			if !slices.Contains(before, id) {
				return nil
			}
		}
		return fmt.Errorf("hosts are %v, as before", before)
	})
	return p
}

func TestEndpointOfTwoRegistrarsStaysInServiceWhenOneEnds(t *testing.T) {
	harness.Parallel(t)
	for _, tt := range []struct {
		name  string
		newer bool
		end   syscall.Signal
	}{
		{"the newer one is stopped", true, syscall.SIGTERM},
		{"the older one is stopped", false, syscall.SIGTERM},
		{"the newer one is killed", true, syscall.SIGKILL},
	} {
		t.Run(tt.name, func(t *testing.T) {
			harness.Parallel(t)
			h := harness.New(t)
			h.AddEDS()
			program := h.AddUnroutedUpstream() // answers, but belongs to another service
			older := addRegistrar(h, program.Port, "--health", "tcp")
			newer := addRegistrar(h, program.Port, "--health", "tcp")
			h.AddEnvoy("grpc", "--no-retries")
			h.AwaitUpstreams(program)
			load := h.StartLoad()
			h.AwaitEnoughRequests(load)
			ending := older
			if tt.newer {
				ending = newer
			}
			must.NoError(t, ending.Signal(tt.end))
			<-ending.Done()
			h.AwaitDepartedMember()
			harness.AwaitAnswers(t, 400, load) // At 200 requests a second, this covers two probe intervals.
			h.AssertNoFailures(load)
			h.AwaitUpstreams(program)
		})
	}
}

func TestRegistrarBesideAProcessThatRegisteredItselfChangesNothing(t *testing.T) {
	harness.Parallel(t)
	h := harness.New(t)
	h.AddEDS()
	a, b := h.AddUpstream(), h.AddUpstream()
	registrar := addRegistrar(h, b.Port, "--health", "tcp")
	h.AddEnvoy("grpc", "--no-retries")
	h.AwaitUpstreams(a, b)
	load := h.StartLoad()
	must.NoError(t, registrar.Stop(harness.Context(t)))
	h.AssertNoFailures(load)
	registrar = addRegistrar(h, b.Port, "--health", "tcp")
	load = h.StartLoad()
	must.NoError(t, b.Stop(harness.Context(t))) // a server that registers itself has priority
	h.AssertNoFailures(load)
	h.AwaitUpstreams(a)
	registrar.Kill()
}

func TestProgramStaysInServiceWhenItsOnlyRegistrarIsKilled(t *testing.T) {
	harness.Parallel(t)
	h := harness.New(t)
	h.AddEDS()
	program := h.AddUnroutedUpstream() // answers, but belongs to another service
	registrar := addRegistrar(h, program.Port, "--health", "tcp")
	h.AddEnvoy("grpc", "--no-retries")
	h.AwaitUpstreams(program)
	load := h.StartLoad()
	must.NoError(t, registrar.Signal(syscall.SIGKILL))
	<-registrar.Done()
	h.AwaitDepartedMember()
	harness.AwaitAnswers(t, 400, load) // At 200 requests a second, this covers two probe intervals.
	h.AssertNoFailures(load)
	h.AwaitUpstreams(program)
}

// Both programs listen at the port, so that no check sees it closed when the first one dies.
func TestRegistrarThatIsGoneYieldsToOneOfAnotherService(t *testing.T) {
	harness.Parallel(t)
	ss := prereq.Program(t, "ss", "iproute2")
	h := harness.New(t)
	h.AddEDS()
	h.AddEnvoy("grpc")
	dir, port := h.WritePythonApp()
	shared := strings.Replace(harness.PythonServer, "class H(", `import socket
class Shared(http.server.ThreadingHTTPServer):
    def server_bind(self):
        self.socket.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEPORT, 1)
        super().server_bind()
class H(`, 1)
	shared = strings.Replace(shared, "http.server.ThreadingHTTPServer((", "Shared((", 1)
	must.NoError(t, os.WriteFile(filepath.Join(dir, "app.py"), []byte(shared), 0o600))
	program := func(name string) *localfleet.Process {
		p := harness.Start(t, localfleet.Command{Name: name, Path: must.Get(exec.LookPath("python3"))(t), Dir: dir, Args: []string{"app.py", port}, LogFile: filepath.Join(dir, name)})
		return p
	}
	old := program("old")
	registrar := addRegistrar(h, must.Get(strconv.Atoi(port))(t), "--health", "/health")
	h.AwaitResponse(200, "python")
	program("new")
	h.Eventually("both programs answer", func(context.Context) error {
		out, err := exec.CommandContext(harness.Context(t), ss, "-Hltn", "sport", "= :"+port).Output()
		if n := strings.Count(string(out), "\n"); err == nil && n != 2 {
			err = fmt.Errorf("%d listen", n)
		}
		return err
	})
	old.Kill()
	registrar.Kill()
	h.StartRollcall(t.TempDir(), "register", "--service", "other", "--address", "127.0.0.1:"+port, "--health", "/health", "--join", h.Addresses.Gossip, "--fleet", h.Pool)
	h.AwaitResponse(503, "no healthy upstream")
	h.Eventually("the other service", func(ctx context.Context) error {
		svc, err := h.API.Service(ctx, "other")
		if err == nil && (len(svc.Hosts) != 1 || !svc.Hosts[0].Served) {
			err = fmt.Errorf("its hosts are %+v", svc.Hosts)
		}
		return err
	})
}

func TestProgramLeavesWithItsLatestRegistrar(t *testing.T) {
	harness.Parallel(t)
	h := harness.New(t)
	h.AddEDS()
	program := h.AddUnroutedUpstream() // answers, but belongs to another service
	crashed := addRegistrar(h, program.Port, "--health", "tcp")
	must.NoError(t, crashed.Signal(syscall.SIGKILL))
	<-crashed.Done()
	again := addRegistrar(h, program.Port, "--health", "tcp")
	h.AddEnvoy("grpc", "--no-retries")
	h.AwaitUpstreams(program)
	h.Eventually("gossip notices the death", func(ctx context.Context) error {
		var got struct{ Members []struct{ Liveness string } }
		if err := h.API.Get(ctx, "/members", &got); err != nil {
			return err
		}
		for _, m := range got.Members {
			if m.Liveness == string(words.Dead) {
				return nil
			}
		}
		return fmt.Errorf("no member is dead: %+v", got.Members)
	})
	must.NoError(t, again.Stop(harness.Context(t)))
	// The endpoint must not come back for three probe intervals.
	for end := time.Now().Add(3 * time.Second); time.Now().Before(end); time.Sleep(20 * time.Millisecond) {
		if n, err := h.Admin.HealthyCount(t.Context(), "service_backend"); err != nil || n != 0 {
			t.Fatalf("Envoy has %d endpoints after the latest registrar has left: %v", n, err)
		}
	}
}
