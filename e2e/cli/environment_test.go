package cli

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"github.com/rollcall-fleet/rollcall/e2e/harness"
	"github.com/rollcall-fleet/rollcall/e2e/harness/must"
	"github.com/rollcall-fleet/rollcall/e2e/harness/testfleet"
	"github.com/rollcall-fleet/rollcall/internal/localfleet"
)

// Kubernetes sets ROLLCALL_PORT in pods if a Service is called rollcall, and charts may leave
// variables empty.
func TestKubernetesServiceVariablesDoNotPreventStartup(t *testing.T) {
	harness.Parallel(t)
	ctx, cancel := context.WithTimeout(t.Context(), harness.Timeout)
	defer cancel()
	cmd := exec.CommandContext(ctx, harness.Binary, "upstream", "--address", "127.0.0.9", "--insecure")
	cmd.Env = append(os.Environ(), "ROLLCALL_PORT=tcp://10.96.0.7:8080", "ROLLCALL_SERVICE_HOST=10.96.0.7", "ROLLCALL_SERVICE_PORT=8080",
		"ROLLCALL_SERVICE_PORT_HTTP=8080", "ROLLCALL_PORT_8080_TCP=tcp://10.96.0.7:8080", "ROLLCALL_PORT_8080_TCP_PORT=8080",
		"ROLLCALL_WEIGHT=", "ROLLCALL_GOSSIP=", "ROLLCALL_CANARY=", "ROLLCALL_LOG_LEVEL=", "ROLLCALL_JOIN=", "ROLLCALL_FLEET="+testfleet.UniquePoolName())
	var log bytes.Buffer
	cmd.Stdout, cmd.Stderr = &log, &log
	must.NoError(t, cmd.Start())
	direct := testfleet.NewClient("127.0.0.9:8081", false) // the default port, not that of the variable
	defer direct.Close()
	err := localfleet.Eventually(ctx, func(ctx context.Context) error { return direct.Get(ctx).Failure() })
	_ = cmd.Process.Signal(syscall.SIGTERM)
	if ended := cmd.Wait(); err != nil || ended != nil {
		t.Fatalf("it answers with %v and ends with %v:\n%s", err, ended, log.String())
	}
	if n := strings.Count(log.String(), "level=WARN msg=\"variable ignored"); n != 1 || !strings.Contains(log.String(), "variable=ROLLCALL_PORT") {
		t.Errorf("%d warnings of variables, want one of ROLLCALL_PORT:\n%s", n, log.String())
	}
}

func TestAProgramThatCannotStartHasTheExitCodeOfAShell(t *testing.T) {
	harness.Parallel(t)
	plain := filepath.Join(t.TempDir(), "plain")
	must.NoError(t, os.WriteFile(plain, []byte("no program\n"), 0o600))
	for program, want := range map[string]int{"no-such-program": 127, plain + "-missing": 127, plain: 126} {
		code, out := harness.Rollcall(t, "run", "--service", "s", "--port", "1", "--join", localfleet.LoopbackAddr(1), "--", program)
		if code != want || !strings.Contains(out, program) {
			t.Errorf("run -- %s ends with %d, want %d:\n%s", program, code, want, out)
		}
	}
}

// The start script of a container may register a second port of the program, with a file for it.
func TestAProgramUnderRunRegistersAnotherService(t *testing.T) {
	harness.Parallel(t)
	h := harness.New(t)
	h.AddEDS()
	dir, port := h.WritePythonApp()
	admin := harness.FreePort(t)
	config := fmt.Sprintf("service: admin\naddress: 127.0.0.1:%d\njoin: %s\nfleet: %s\n", admin, h.Addresses.Gossip, h.Pool)
	must.NoError(t, os.WriteFile(filepath.Join(dir, "admin.yaml"), []byte(config), 0o600))
	run := h.StartRollcall(dir, "run", "--service", "main", "--port", port, "--join", h.Addresses.Gossip, "--fleet", h.Pool, "--", "sh", "-c",
		fmt.Sprintf("python3 app.py %d & %s register --config admin.yaml & exec python3 app.py %s", admin, harness.Binary, port))
	for service, want := range map[string]string{"admin": strconv.Itoa(admin), "main": port} {
		h.Eventually("service "+service, func(ctx context.Context) error {
			svc, err := h.API.Service(ctx, service)
			if err == nil && (len(svc.Hosts) != 1 || strconv.Itoa(svc.Hosts[0].Port) != want) {
				err = fmt.Errorf("its hosts are %+v, want port %s", svc.Hosts, want)
			}
			return err
		})
	}
	_ = run.Stop(harness.Context(t)) // its exit code is the program's; it ends all that this has started
}
