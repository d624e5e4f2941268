package e2e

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

	words "github.com/rollcall-fleet/rollcall/fleet"
	"github.com/rollcall-fleet/rollcall/internal/localfleet"
	"github.com/rollcall-fleet/rollcall/internal/testutil/prereq"
)

// registrar registers a program on port, and waits until the EDS server has it.
func (h *harness) registrar(port int, args ...string) *localfleet.Process {
	h.t.Helper()
	known := func(ctx context.Context) (ids []string) {
		svc, err := h.API.Service(ctx, h.Service)
		must(h.t, svc, err)
		for _, host := range svc.Hosts {
			ids = append(ids, host.ID)
		}
		return ids
	}
	before := known(testContext(h.t, waitTimeout)) // one that has just ended may be among them
	p := h.command(h.t.TempDir(), append([]string{"register", "--service", h.Service, "--address", localfleet.LoopbackAddr(port),
		"--join", h.Addresses.Gossip, "--fleet", h.Pool}, args...)...)
	h.eventually("a registrar is known", func(ctx context.Context) error {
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
	t.Parallel()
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
			t.Parallel()
			h := newHarness(t)
			h.eds()
			program := h.unroutedUpstream() // answers, but belongs to another service
			older := h.registrar(program.Port, "--health", "tcp")
			newer := h.registrar(program.Port, "--health", "tcp")
			h.envoy("grpc", "--no-retries")
			h.awaitUpstreams(program)
			load := h.load()
			h.awaitEnoughRequests(load)
			ending := older
			if tt.newer {
				ending = newer
			}
			must(t, 0, ending.Signal(tt.end))
			<-ending.Done()
			h.awaitDepartedMember()
			awaitAnswers(t, 400, load) // At 200 requests a second, this covers two probe intervals.
			h.assertNoFailures(load)
			h.awaitUpstreams(program)
		})
	}
}

func TestRegistrarBesideAProcessThatRegisteredItselfChangesNothing(t *testing.T) {
	t.Parallel()
	h := newHarness(t)
	h.eds()
	a, b := h.upstream(), h.upstream()
	registrar := h.registrar(b.Port, "--health", "tcp")
	h.envoy("grpc", "--no-retries")
	h.awaitUpstreams(a, b)
	load := h.load()
	must(t, 0, registrar.Stop(testContext(t, waitTimeout)))
	h.assertNoFailures(load)
	registrar = h.registrar(b.Port, "--health", "tcp")
	load = h.load()
	must(t, 0, b.Stop(testContext(t, waitTimeout))) // a server that registers itself has priority
	h.assertNoFailures(load)
	h.awaitUpstreams(a)
	registrar.Kill()
}

func TestProgramStaysInServiceWhenItsOnlyRegistrarIsKilled(t *testing.T) {
	t.Parallel()
	h := newHarness(t)
	h.eds()
	program := h.unroutedUpstream() // answers, but belongs to another service
	registrar := h.registrar(program.Port, "--health", "tcp")
	h.envoy("grpc", "--no-retries")
	h.awaitUpstreams(program)
	load := h.load()
	must(t, 0, registrar.Signal(syscall.SIGKILL))
	<-registrar.Done()
	h.awaitDepartedMember()
	awaitAnswers(t, 400, load) // At 200 requests a second, this covers two probe intervals.
	h.assertNoFailures(load)
	h.awaitUpstreams(program)
}

// Both programs listen at the port, so that no check sees it closed when the first one dies.
func TestRegistrarThatIsGoneYieldsToOneOfAnotherService(t *testing.T) {
	t.Parallel()
	ss := prereq.Program(t, "ss", "iproute2")
	h := newHarness(t)
	h.eds()
	h.envoy("grpc")
	dir, port := h.pythonApp()
	shared := strings.Replace(pythonServer, "class H(", `import socket
class Shared(http.server.ThreadingHTTPServer):
    def server_bind(self):
        self.socket.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEPORT, 1)
        super().server_bind()
class H(`, 1)
	shared = strings.Replace(shared, "http.server.ThreadingHTTPServer((", "Shared((", 1)
	must(t, 0, os.WriteFile(filepath.Join(dir, "app.py"), []byte(shared), 0o600))
	program := func(name string) *localfleet.Process {
		p := mustFunc(localfleet.Start(localfleet.Command{Name: name, Path: mustFunc(exec.LookPath("python3"))(t), Dir: dir, Args: []string{"app.py", port}, LogFile: filepath.Join(dir, name)}))(t)
		t.Cleanup(p.Kill)
		return p
	}
	old := program("old")
	registrar := h.registrar(mustFunc(strconv.Atoi(port))(t), "--health", "/health")
	h.awaitStatus(200, "python")
	program("new")
	h.eventually("both programs answer", func(context.Context) error {
		out, err := exec.CommandContext(testContext(t, waitTimeout), ss, "-Hltn", "sport", "= :"+port).Output()
		if n := strings.Count(string(out), "\n"); err == nil && n != 2 {
			err = fmt.Errorf("%d listen", n)
		}
		return err
	})
	old.Kill()
	registrar.Kill()
	h.command(t.TempDir(), "register", "--service", "other", "--address", "127.0.0.1:"+port, "--health", "/health", "--join", h.Addresses.Gossip, "--fleet", h.Pool)
	h.awaitStatus(503, "no healthy upstream")
	h.eventually("the other service", func(ctx context.Context) error {
		svc, err := h.API.Service(ctx, "other")
		if err == nil && (len(svc.Hosts) != 1 || !svc.Hosts[0].Served) {
			err = fmt.Errorf("its hosts are %+v", svc.Hosts)
		}
		return err
	})
}

func TestProgramLeavesWithItsLatestRegistrar(t *testing.T) {
	t.Parallel()
	h := newHarness(t)
	h.eds()
	program := h.unroutedUpstream() // answers, but belongs to another service
	crashed := h.registrar(program.Port, "--health", "tcp")
	must(t, 0, crashed.Signal(syscall.SIGKILL))
	<-crashed.Done()
	again := h.registrar(program.Port, "--health", "tcp")
	h.envoy("grpc", "--no-retries")
	h.awaitUpstreams(program)
	h.eventually("gossip notices the death", func(ctx context.Context) error {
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
	must(t, 0, again.Stop(testContext(t, waitTimeout)))
	// The endpoint must not come back for three probe intervals.
	for end := time.Now().Add(3 * time.Second); time.Now().Before(end); time.Sleep(20 * time.Millisecond) {
		if n, err := h.Admin.HealthyCount(t.Context(), "service_backend"); err != nil || n != 0 {
			t.Fatalf("Envoy has %d endpoints after the latest registrar has left: %v", n, err)
		}
	}
}
