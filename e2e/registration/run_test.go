package registration

import (
	"fmt"
	"maps"
	"net/http"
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
	"github.com/rollcall-fleet/rollcall/internal/localfleet"
	"github.com/rollcall-fleet/rollcall/internal/testutil/prereq"
)

func TestAnyProgramIsRunAsAnUpstream(t *testing.T) {
	harness.Parallel(t)
	h := harness.New(t)
	h.AddEDS()
	h.AddEnvoy("grpc")
	dir, port := h.WritePythonApp()
	p := h.StartRollcall(dir, "run", "--service", "myservice", "--port", port, "--health", "/health",
		"--join", h.Addresses.Gossip, "--fleet", h.Pool, "--", "python3", "app.py", port)
	h.AwaitResponse(200, "python")
	must.NoError(t, os.WriteFile(filepath.Join(dir, "sick"), nil, 0o600))
	h.AwaitResponse(503, "no healthy upstream")
	must.NoError(t, os.Remove(filepath.Join(dir, "sick")))
	h.AwaitResponse(200, "python")
	must.NoError(t, p.Signal(syscall.SIGTERM))
	h.AwaitResponse(503, "no healthy upstream")
	_ = p.Wait(harness.Context(t)) // its code is the program's
	if n := p.ExitCode(); n != 128+int(syscall.SIGTERM) && n != 0 {
		t.Errorf("exit code %d, want the program's", n)
	}
}

// Signals that do not end a program are passed on to it: SIGHUP may reload its files.
func TestSignalsAreForwardedToTheProgram(t *testing.T) {
	harness.Parallel(t)
	h := harness.New(t)
	dir, port := h.WritePythonApp()
	app := `
import signal, sys
for name in sys.argv[2:]:
    signal.signal(getattr(signal, name), lambda n, frame: print(signal.Signals(n).name, flush=True))
` + harness.PythonServer
	must.NoError(t, os.WriteFile(filepath.Join(dir, "app.py"), []byte(app), 0o600))
	signals := map[string]syscall.Signal{"SIGHUP": syscall.SIGHUP, "SIGQUIT": syscall.SIGQUIT, "SIGUSR1": syscall.SIGUSR1,
		"SIGUSR2": syscall.SIGUSR2, "SIGALRM": syscall.SIGALRM, "SIGCONT": syscall.SIGCONT, "SIGWINCH": syscall.SIGWINCH}
	names := slices.Collect(maps.Keys(signals))
	p := h.StartRollcall(dir, append([]string{"run", "--service", "myservice", "--port", port, "--join", h.Addresses.Gossip, "--fleet", h.Pool,
		"--", "python3", "app.py", port}, names...)...)
	harness.AwaitLog(t, p, "msg=healthy")
	for _, name := range names {
		must.NoError(t, p.Signal(signals[name]))
		harness.AwaitLog(t, p, "\n"+name+"\n")
	}
}

// A background process of the check inherits its output, which keeps the pipe open.
func TestAHealthCheckThatLeavesAChildBehindPassesAndNoneIsLeft(t *testing.T) {
	harness.Parallel(t)
	prereq.Program(t, "pgrep", "procps")
	h := harness.New(t)
	h.AddEDS()
	h.AddEnvoy("grpc")
	dir, port := h.WritePythonApp()
	p := h.StartRollcall(dir, "run", "--service", "myservice", "--port", port, "--health", "exec:echo $$ >> checks; sleep 1000 & test ! -e sick", "--health-interval", "100ms",
		"--join", h.Addresses.Gossip, "--fleet", h.Pool, "--", "python3", "app.py", port)
	h.AwaitResponse(200, "python")
	must.NoError(t, os.WriteFile(filepath.Join(dir, "sick"), nil, 0o600))
	h.AwaitResponse(503, "no healthy upstream")
	must.NoError(t, os.Remove(filepath.Join(dir, "sick")))
	h.AwaitResponse(200, "python")
	must.NoError(t, p.Signal(syscall.SIGTERM))
	_ = p.Wait(harness.Context(t)) // its code is the program's
	checks := strings.Fields(string(harness.ReadFile(t, filepath.Join(dir, "checks"))))
	left, _ := exec.CommandContext(harness.Context(t), "pgrep", "--runstates", "RSD", "--pgroup", strings.Join(checks, ",")).Output()
	if n := strings.Count(string(left), "\n"); n > 0 || len(checks) < 4 { // one healthy, two sick, one healthy
		t.Errorf("%d children of %d checks are left", n, len(checks))
	}
}

// The program's server has left its process group, and survives it.
func TestAnOrphanThatHasThePortIsNotTakenForTheProgramStartedAgain(t *testing.T) {
	harness.Parallel(t)
	h := harness.New(t)
	h.AddEDS()
	h.AddEnvoy("grpc")
	dir, port := h.WritePythonApp()
	p := h.StartRollcall(dir, "run", "--service", "myservice", "--port", port, "--health", "/health", "--restart", "on-failure", "--join", h.Addresses.Gossip, "--fleet", h.Pool,
		"--", "sh", "-c", "setsid python3 app.py "+port+" & echo $! > server; echo $$ > program; exec sleep 1000")
	pid := func(of string) int {
		return must.Get(strconv.Atoi(strings.TrimSpace(string(harness.ReadFile(t, filepath.Join(dir, of))))))(t)
	}
	h.AwaitResponse(200, "python")
	orphan := pid("server")
	t.Cleanup(func() {
		_ = syscall.Kill(orphan, syscall.SIGKILL)
		_ = syscall.Kill(pid("server"), syscall.SIGKILL)
	})
	must.NoError(t, syscall.Kill(pid("program"), syscall.SIGKILL))
	h.AwaitLogLine(p, "level=WARN", "address is still in use: waiting to restart the program", "127.0.0.1:"+port+" is in use")
	h.AwaitResponse(503, "no healthy upstream")
	load := h.StartLoad()
	time.Sleep(3 * time.Second) // The orphan must get no request for three probe intervals.
	for _, a := range load.Stop() {
		if a.Status != http.StatusServiceUnavailable {
			t.Fatalf("the orphan is served: status %d, body %q, error %v", a.Status, a.Body, a.Err)
		}
	}
	must.NoError(t, syscall.Kill(orphan, syscall.SIGKILL))
	h.AwaitResponse(200, "python")
	must.NoError(t, p.Signal(syscall.SIGTERM))
	_ = p.Wait(harness.Context(t)) // its code is the program's
}

func TestARunningProgramIsRegistered(t *testing.T) {
	harness.Parallel(t)
	h := harness.New(t)
	h.AddEDS()
	h.AddEnvoy("grpc")
	dir, port := h.WritePythonApp()
	python := must.Get(exec.LookPath("python3"))(t)
	app, err := localfleet.Start(localfleet.Command{Name: "app", Path: python, Dir: dir, Args: []string{"app.py", port}, LogFile: filepath.Join(dir, "app.log")})
	must.NoError(t, err)
	t.Cleanup(app.Kill)
	p := h.StartRollcall(dir, "register", "--service", "myservice", "--address", "127.0.0.1:"+port, "--health", "tcp",
		"--join", h.Addresses.Gossip, "--fleet", h.Pool)
	h.AwaitResponse(200, "python")
	app.Kill() // no other process registers it, so that a refused port is sufficient proof
	h.AwaitResponse(503, "no healthy upstream")
	must.NoError(t, p.Stop(harness.Context(t)))
}

// Many servers do so unless they are told otherwise.
func TestAProgramThatGoesToTheBackgroundIsAnErrorThatSaysWhatToDo(t *testing.T) {
	harness.Parallel(t)
	const on, server = "sleep 30 >/dev/null 2>&1 &", "timeout 30 python3 -m http.server $PORT --bind 127.0.0.1 >/dev/null 2>&1 & sleep 5"
	// The program exits only after rollcall register has started, because an unknown process counts as a daemon.
	registers := harness.Binary + " register --service admin --address 127.0.0.1:1 --join 127.0.0.1:1 2>$LOG & " +
		`until grep -qs "waiting for the health check" $LOG; do sleep 0.05; done; exit 0`
	for name, tt := range map[string]struct {
		script string
		code   int
	}{
		"a daemon":                              {"setsid " + on, 1},
		"a server that a script leaves":         {on, 1},
		"a daemon that has served for long":     {"setsid " + server, 1},
		"a server that has served for long":     {server, 1},
		"a program that ends":                   {"exit 0", 0},
		"a program that registers another port": {registers, 0},
		"a program whose output is still read":  {"(sleep 0.1; echo end) & exit 0", 0},
		"a program that fails":                  {on + " exit 3", 3},
	} {
		t.Run(name, func(t *testing.T) {
			harness.Parallel(t)
			port := harness.FreePort(t)
			// An entrypoint may have started another process before: it is no child of the program.
			entrypoint := fmt.Sprintf("%s exec %s run --service shop --port %d --health / --join 127.0.0.1:1 -- sh -c '%s'", on, harness.Binary, port, tt.script)
			cmd := exec.CommandContext(harness.Context(t), "sh", "-c", entrypoint)
			cmd.Env = append(os.Environ(), "PORT="+strconv.Itoa(port), "LOG="+filepath.Join(t.TempDir(), "log"))
			out, _ := cmd.CombinedOutput()
			lines := strings.Split(strings.TrimSpace(string(out)), "\n")
			if got := cmd.ProcessState.ExitCode(); got != tt.code || strings.Contains(lines[len(lines)-1], "in the foreground") != (tt.code == 1) {
				t.Errorf("exit code %d, want %d:\n%s", got, tt.code, out)
			}
		})
	}
}
