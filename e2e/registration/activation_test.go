package registration

import (
	"net/http"
	"os"
	"path/filepath"
	"strconv"
	"syscall"
	"testing"

	"github.com/rollcall-fleet/rollcall/e2e/harness"
	"github.com/rollcall-fleet/rollcall/e2e/harness/must"
	"github.com/rollcall-fleet/rollcall/envoy"
)

// activate does what systemd does for a socket unit. Its arguments are a port and a command. A child process keeps the
// socket open for as long as the test's directory exists.
const activate = `import os, socket, sys, time
listener = socket.create_server(("127.0.0.1", int(sys.argv[1])))
if os.path.exists("index.html") and os.fork() == 0:
    os.closerange(0, 3)
    script = os.path.abspath(sys.argv[0])
    while os.path.exists(script):
        time.sleep(0.05)
    sys.exit()
os.dup2(listener.fileno(), 3)
os.set_inheritable(3, True)
os.execvpe(sys.argv[2], sys.argv[2:], dict(os.environ, LISTEN_FDS="1", LISTEN_PID=str(os.getpid())))
`

// activatedServer takes its socket from systemd. It accepts no connection until its directory has an index.html.
const activatedServer = `import http.server, os, socket, time
assert os.environ["LISTEN_PID"] == str(os.getpid())
while not os.path.exists("index.html"):
    time.sleep(0.05)
server = http.server.ThreadingHTTPServer(("", 0), http.server.SimpleHTTPRequestHandler, bind_and_activate=False)
server.socket = socket.socket(fileno=3)
server.serve_forever()
`

func TestAnActivatedSocketGoesToTheApplicationAndIsNoSignOfHealth(t *testing.T) {
	harness.Parallel(t)
	h := harness.New(t)
	h.AddEDS()
	h.AddDynamicEnvoy(envoy.DeltaADS)
	dir := t.TempDir()
	write := func(name, text string) { must.NoError(t, os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600)) }
	write("activate.py", activate)
	write("server.py", activatedServer)
	command := func(flags string) string {
		port := strconv.Itoa(harness.FreePort(t))
		return "python3 activate.py " + port + " rollcall run --service web --port " + port + " --join " + h.Addresses.Gossip +
			" --fleet " + h.Pool + " " + flags + " -- python3 server.py"
	}
	harness.AssertContains(t, harness.AwaitExit(t, harness.Terminal(t, dir, command("--health tcp")), 1), "with socket activation")
	idle := harness.Terminal(t, dir, command("--start-timeout 2s"))
	harness.AssertContains(t, harness.AwaitExit(t, idle, 1), "the health check has not passed")

	write("index.html", "activated")
	wrapper := harness.Terminal(t, dir, command(""))
	h.AwaitProxied("web", "/", http.StatusOK, "activated")
	must.NoError(t, wrapper.Signal(syscall.SIGKILL))
	h.AwaitHealthyCount("web", 0)
}

// closingServer handles SIGTERM as many servers do: it closes its port at once, and exits only at the next signal.
const closingServer = `import signal, socket, sys
listener = socket.create_server(("127.0.0.1", int(sys.argv[1])))
def close(*_):
    signal.signal(signal.SIGTERM, signal.SIG_DFL)
    listener.close()
    print("port closed", flush=True)
    signal.pause()
signal.signal(signal.SIGTERM, close)
while True:
    listener.accept()[0].close()
`

func TestAnApplicationThatClosesItsPortBeforeTheDrainNamesKillMode(t *testing.T) {
	harness.Parallel(t)
	h := harness.New(t)
	h.AddEDS()
	dir, port := t.TempDir(), strconv.Itoa(harness.FreePort(t))
	must.NoError(t, os.WriteFile(filepath.Join(dir, "server.py"), []byte(closingServer), 0o600))
	// With a long interval, no check notices the closed port before the stop.
	wrapper := harness.Terminal(t, dir, "env INVOCATION_ID=1 rollcall run --service web --health-interval 1m --port "+port+
		" --join "+h.Addresses.Gossip+" --fleet "+h.Pool+" -- python3 server.py "+port)
	h.Eventually("it is served", harness.HasServed(h.API, "web", true))
	must.NoError(t, syscall.Kill(harness.ChildOf(t, wrapper.PID()), syscall.SIGTERM))
	harness.AwaitLog(t, wrapper, "port closed")
	must.NoError(t, wrapper.Signal(syscall.SIGTERM))
	harness.AssertContains(t, harness.AwaitExit(t, wrapper, 143), "KillMode=mixed")
	h.AwaitWords("KillMode=mixed", "status")
}
