package e2e

import (
	"context"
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

	"github.com/rollcall-fleet/rollcall/internal/localfleet"
	"github.com/rollcall-fleet/rollcall/internal/testutil/prereq"
)

// A server without rollcall. It answers every path, with 500 at /health while the file sick exists.
const pythonServer = `
import http.server, os, sys
class H(http.server.BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    def do_GET(self):
        sick = self.path == "/health" and os.path.exists("sick")
        body = b"python"
        self.send_response(500 if sick else 200)
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)
    def log_message(self, *args): pass
http.server.ThreadingHTTPServer(("127.0.0.1", int(sys.argv[1])), H).serve_forever()
`

// awaitStatus waits until Envoy answers with this status and body.
func (h *harness) awaitStatus(status int, body string) {
	h.t.Helper()
	h.eventually(fmt.Sprintf("%d %q through envoy", status, body), func(ctx context.Context) error {
		a := h.Client.Get(ctx)
		if a.Status != status || a.Body != body {
			return fmt.Errorf("status %d, body %q, error %v", a.Status, a.Body, a.Err)
		}
		return nil
	})
}

// command starts rollcall in a folder.
func (h *harness) command(dir string, args ...string) *localfleet.Process {
	h.t.Helper()
	p, err := localfleet.Start(localfleet.Command{
		Name: args[0], Path: h.Binary, Dir: dir, Args: args, LogFile: filepath.Join(dir, args[0]+".log"),
	})
	must(h.t, p, err)
	h.t.Cleanup(func() {
		p.Kill()
		if h.t.Failed() {
			h.t.Log(p.Log())
		}
	})
	return p
}

func (h *harness) pythonApp() (dir, port string) {
	h.t.Helper()
	dir, port = h.t.TempDir(), strconv.Itoa(mustFunc(localfleet.FreePort())(h.t))
	must(h.t, 0, os.WriteFile(filepath.Join(dir, "app.py"), []byte(pythonServer), 0o600))
	return dir, port
}

func TestAnyProgramIsRunAsAnUpstream(t *testing.T) {
	t.Parallel()
	h := newHarness(t)
	h.eds()
	h.envoy("grpc")
	dir, port := h.pythonApp()
	p := h.command(dir, "run", "--service", "myservice", "--port", port, "--health", "/health",
		"--join", h.Addresses.Gossip, "--fleet", h.Pool, "--", "python3", "app.py", port)
	h.awaitStatus(200, "python")
	must(t, 0, os.WriteFile(filepath.Join(dir, "sick"), nil, 0o600))
	h.awaitStatus(503, "no healthy upstream")
	must(t, 0, os.Remove(filepath.Join(dir, "sick")))
	h.awaitStatus(200, "python")
	must(t, 0, p.Signal(syscall.SIGTERM))
	h.awaitStatus(503, "no healthy upstream")
	_ = p.Wait(testContext(t, waitTimeout)) // its code is the program's
	if n := p.ExitCode(); n != 128+int(syscall.SIGTERM) && n != 0 {
		t.Errorf("exit code %d, want the program's", n)
	}
}

// Signals that do not end a program are passed on to it: SIGHUP may reload its files.
func TestSignalsAreForTheProgram(t *testing.T) {
	t.Parallel()
	h := newHarness(t)
	dir, port := h.pythonApp()
	app := `
import signal, sys
for name in sys.argv[2:]:
    signal.signal(getattr(signal, name), lambda n, frame: print(signal.Signals(n).name, flush=True))
` + pythonServer
	must(t, 0, os.WriteFile(filepath.Join(dir, "app.py"), []byte(app), 0o600))
	signals := map[string]syscall.Signal{"SIGHUP": syscall.SIGHUP, "SIGQUIT": syscall.SIGQUIT, "SIGUSR1": syscall.SIGUSR1,
		"SIGUSR2": syscall.SIGUSR2, "SIGALRM": syscall.SIGALRM, "SIGCONT": syscall.SIGCONT, "SIGWINCH": syscall.SIGWINCH}
	names := slices.Collect(maps.Keys(signals))
	p := h.command(dir, append([]string{"run", "--service", "myservice", "--port", port, "--join", h.Addresses.Gossip, "--fleet", h.Pool,
		"--", "python3", "app.py", port}, names...)...)
	awaitLog(t, p, "msg=healthy")
	for _, name := range names {
		must(t, 0, p.Signal(signals[name]))
		awaitLog(t, p, "\n"+name+"\n")
	}
}

// A background process of the check inherits its output, which keeps the pipe open.
func TestAHealthCheckThatLeavesAChildBehindPassesAndNoneIsLeft(t *testing.T) {
	t.Parallel()
	prereq.Program(t, "pgrep", "procps")
	h := newHarness(t)
	h.eds()
	h.envoy("grpc")
	dir, port := h.pythonApp()
	p := h.command(dir, "run", "--service", "myservice", "--port", port, "--health", "exec:echo $$ >> checks; sleep 1000 & test ! -e sick", "--health-interval", "100ms",
		"--join", h.Addresses.Gossip, "--fleet", h.Pool, "--", "python3", "app.py", port)
	h.awaitStatus(200, "python")
	must(t, 0, os.WriteFile(filepath.Join(dir, "sick"), nil, 0o600))
	h.awaitStatus(503, "no healthy upstream")
	must(t, 0, os.Remove(filepath.Join(dir, "sick")))
	h.awaitStatus(200, "python")
	must(t, 0, p.Signal(syscall.SIGTERM))
	_ = p.Wait(testContext(t, waitTimeout)) // its code is the program's
	checks := strings.Fields(string(mustFunc(os.ReadFile(filepath.Join(dir, "checks")))(t)))
	left, _ := exec.CommandContext(testContext(t, waitTimeout), "pgrep", "--runstates", "RSD", "--pgroup", strings.Join(checks, ",")).Output()
	if n := strings.Count(string(left), "\n"); n > 0 || len(checks) < 4 { // one healthy, two sick, one healthy
		t.Errorf("%d children of %d checks are left", n, len(checks))
	}
}

// The program's server has left its process group, and survives it.
func TestAnOrphanThatHasThePortIsNotTakenForTheProgramStartedAgain(t *testing.T) {
	t.Parallel()
	h := newHarness(t)
	h.eds()
	h.envoy("grpc")
	dir, port := h.pythonApp()
	p := h.command(dir, "run", "--service", "myservice", "--port", port, "--health", "/health", "--restart", "on-failure", "--join", h.Addresses.Gossip, "--fleet", h.Pool,
		"--", "sh", "-c", "setsid python3 app.py "+port+" & echo $! > server; echo $$ > program; exec sleep 1000")
	pid := func(of string) int {
		return mustFunc(strconv.Atoi(strings.TrimSpace(string(mustFunc(os.ReadFile(filepath.Join(dir, of)))(t)))))(t)
	}
	h.awaitStatus(200, "python")
	orphan := pid("server")
	t.Cleanup(func() {
		_ = syscall.Kill(orphan, syscall.SIGKILL)
		_ = syscall.Kill(pid("server"), syscall.SIGKILL)
	})
	must(t, 0, syscall.Kill(pid("program"), syscall.SIGKILL))
	h.awaitLogLine(p, "level=WARN", "address is still in use: waiting to restart the program", "127.0.0.1:"+port+" is in use")
	h.awaitStatus(503, "no healthy upstream")
	load := h.load()
	time.Sleep(3 * time.Second) // The orphan must get no request for three probe intervals.
	for _, a := range load.Stop() {
		if a.Status != http.StatusServiceUnavailable {
			t.Fatalf("the orphan is served: status %d, body %q, error %v", a.Status, a.Body, a.Err)
		}
	}
	must(t, 0, syscall.Kill(orphan, syscall.SIGKILL))
	h.awaitStatus(200, "python")
	must(t, 0, p.Signal(syscall.SIGTERM))
	_ = p.Wait(testContext(t, waitTimeout)) // its code is the program's
}

func TestARunningProgramIsRegistered(t *testing.T) {
	t.Parallel()
	h := newHarness(t)
	h.eds()
	h.envoy("grpc")
	dir, port := h.pythonApp()
	python := mustFunc(exec.LookPath("python3"))(t)
	app, err := localfleet.Start(localfleet.Command{Name: "app", Path: python, Dir: dir, Args: []string{"app.py", port}, LogFile: filepath.Join(dir, "app.log")})
	must(t, app, err)
	t.Cleanup(app.Kill)
	p := h.command(dir, "register", "--service", "myservice", "--address", "127.0.0.1:"+port, "--health", "tcp",
		"--join", h.Addresses.Gossip, "--fleet", h.Pool)
	h.awaitStatus(200, "python")
	app.Kill() // no other process registers it, so that a refused port is sufficient proof
	h.awaitStatus(503, "no healthy upstream")
	must(t, 0, p.Stop(testContext(t, waitTimeout)))
}

// Many servers do so unless they are told otherwise.
func TestAProgramThatGoesToTheBackgroundIsAnErrorThatSaysWhatToDo(t *testing.T) {
	t.Parallel()
	const on, server = "sleep 30 >/dev/null 2>&1 &", "timeout 30 python3 -m http.server $PORT --bind 127.0.0.1 >/dev/null 2>&1 & sleep 5"
	// The program exits only after rollcall register has started, because an unknown process counts as a daemon.
	registers := binary + " register --service admin --address 127.0.0.1:1 --join 127.0.0.1:1 2>$LOG & " +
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
			t.Parallel()
			port := mustFunc(localfleet.FreePort())(t)
			// An entrypoint may have started another process before: it is no child of the program.
			entrypoint := fmt.Sprintf("%s exec %s run --service shop --port %d --health / --join 127.0.0.1:1 -- sh -c '%s'", on, binary, port, tt.script)
			cmd := exec.CommandContext(testContext(t, waitTimeout), "sh", "-c", entrypoint)
			cmd.Env = append(os.Environ(), "PORT="+strconv.Itoa(port), "LOG="+filepath.Join(t.TempDir(), "log"))
			out, _ := cmd.CombinedOutput()
			lines := strings.Split(strings.TrimSpace(string(out)), "\n")
			if got := cmd.ProcessState.ExitCode(); got != tt.code || strings.Contains(lines[len(lines)-1], "in the foreground") != (tt.code == 1) {
				t.Errorf("exit code %d, want %d:\n%s", got, tt.code, out)
			}
		})
	}
}
