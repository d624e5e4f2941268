package registration

import (
	"context"
	"fmt"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"github.com/rollcall-fleet/rollcall/e2e/harness"
	"github.com/rollcall-fleet/rollcall/e2e/harness/must"
	"github.com/rollcall-fleet/rollcall/internal/localfleet"
	"github.com/rollcall-fleet/rollcall/internal/testutil/prereq"
)

// inner returns the process id of process 1 in the namespace that p, an unshare, created.
func inner(t *testing.T, p *localfleet.Process) int {
	t.Helper()
	b := harness.ReadFile(t, fmt.Sprintf("/proc/%d/task/%[1]d/children", p.PID()))
	return must.Get(strconv.Atoi(strings.TrimSpace(string(b))))(t)
}

// leavesNoZombie creates orphans in the namespace of a process 1, as kubectl exec does, and waits
// until process 1 has no zombie among its children.
func leavesNoZombie(h *harness.Fleet, name string, pid int) {
	h.T.Helper()
	orphans := exec.CommandContext(harness.Context(h.T), "nsenter", "--target", strconv.Itoa(pid), "--pid", "--mount", "sh", "-c", "for i in 1 2 3 4 5 6 7 8; do (sh -c 'exit 9' &); (sleep 0.1 &); done")
	if out, err := orphans.CombinedOutput(); err != nil {
		h.T.Fatalf("make orphans: %v: %s", err, out)
	}
	seen := 0
	h.Eventually("no zombies under "+name, func(ctx context.Context) error {
		out, err := exec.CommandContext(ctx, "ps", "--no-headers", "--ppid", strconv.Itoa(pid), "-o", "stat=,comm=").Output()
		for line := range strings.Lines(string(out)) {
			if strings.HasPrefix(line, "Z") || strings.Contains(line, "sleep") {
				seen = 0
				return fmt.Errorf("it has %s", out)
			}
		}
		if seen++; seen < 3 {
			return fmt.Errorf("looking again (%v)", err) // ps fails without children
		}
		return nil
	})
}

// In a container rollcall is process 1: all orphans become its children, and signals without a
// handler are ignored.
func TestRollcallAsPID1ReapsOrphansAndHandlesSignals(t *testing.T) {
	harness.Parallel(t)
	prereq.Program(t, "ps", "procps")
	prereq.Root(t, "create a PID namespace")
	h := harness.New(t)
	script := filepath.Join(t.TempDir(), "rollcall")
	must.NoError(t, harness.WriteScript(script, fmt.Appendf(nil, "#!/bin/sh\nexec unshare --pid --fork --mount-proc --kill-child %s \"$@\"\n", harness.Binary)))
	h.Binary = script
	eds, envoy, one := h.AddEDS(), h.AddEnvoy("grpc"), h.AddUpstream()
	h.AwaitUpstreams(one)
	dir, port := h.WritePythonApp()
	run := h.StartRollcall(dir, "run", "--service", "myservice", "--port", port, "--health", "exec:sh -c 'exit 9' & true",
		"--join", h.Addresses.Gossip, "--fleet", h.Pool, "--",
		"sh", "-c", "for i in 1 2 3 4 5 6 7 8 9 10; do (setsid sleep 0.3 &); done; exec python3 app.py "+port)
	h.AwaitEndpointCount(2)
	for _, p := range []*localfleet.Process{run, one.Process, envoy, eds} {
		leavesNoZombie(h, p.Name, inner(t, p))
	}
	load := h.StartLoad()
	h.AwaitEnoughRequests(load)
	for _, p := range []*localfleet.Process{run, one.Process, envoy, eds} {
		if p == one.Process {
			h.AssertAllOK(load)
		}
		must.NoError(t, syscall.Kill(inner(t, p), syscall.SIGTERM))
		_ = p.Wait(harness.Context(t))
		want := 0
		if p == run { // the program's code
			want = 128 + int(syscall.SIGTERM)
		}
		if code := p.ExitCode(); code != want {
			t.Errorf("%s ends with %d, want %d", p.Name, code, want)
		}
	}
}
