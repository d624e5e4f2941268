package scenarios

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"

	"github.com/rollcall-fleet/rollcall/e2e/harness/testfleet"
	"github.com/rollcall-fleet/rollcall/internal/localfleet"
	"github.com/rollcall-fleet/rollcall/internal/testutil/freeport"
)

// serialAppSource is a Python server that serves one connection at a time, until the client closes it. Python's
// http.server and gunicorn's default worker also serve one connection at a time.
const serialAppSource = `
import http.server, os, sys, time
port, pause, body = int(sys.argv[1]), float(sys.argv[2]), sys.argv[3].encode()
class H(http.server.BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    def do_GET(self):
        if self.path == "/health":
            with open("checks", "a") as f: f.write("%f\n" % time.time())
            time.sleep(pause)
        self.send_response(200)
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)
    def log_message(self, *args): pass
server = http.server.HTTPServer(("127.0.0.1", port), H)
with open("pid", "w") as f: f.write(str(os.getpid()))
server.serve_forever()
`

// SerialApp is an application that serves one connection at a time. It keeps its files in Dir.
type SerialApp struct {
	Dir  string
	Port int
	Args []string // Arguments for python3, which must run in Dir.
}

// NewSerialApp writes an application to dir that responds with the given body. Its /health endpoint responds after
// healthDelay seconds.
func NewSerialApp(dir, body string, healthDelay float64) (SerialApp, error) {
	port, err := freeport.Get()
	if err != nil {
		return SerialApp{}, err
	}
	s := SerialApp{Dir: dir, Port: port, Args: []string{"app.py", strconv.Itoa(port), fmt.Sprint(healthDelay), body}}
	return s, os.WriteFile(filepath.Join(dir, "app.py"), []byte(serialAppSource), 0o600)
}

// Start runs the application without rollcall.
func (s SerialApp) Start() (*localfleet.Process, error) {
	return localfleet.Start(localfleet.Command{
		Name:    "program",
		Path:    "python3",
		Dir:     s.Dir,
		Args:    s.Args,
		LogFile: filepath.Join(s.Dir, "program.log"),
	})
}

// Run runs the application under `rollcall run` in f's gossip pool, with additional flags.
func (s SerialApp) Run(f *testfleet.Fleet, flags ...string) (*localfleet.Process, error) {
	args := append([]string{"run", "--service", f.Service, "--port", strconv.Itoa(s.Port), "--health", "/health",
		"--join", f.Addresses.Gossip, "--fleet", f.Pool}, flags...)
	return localfleet.Start(localfleet.Command{
		Name:    "run",
		Path:    f.Binary,
		Dir:     s.Dir,
		Args:    append(append(args, "--", "python3"), s.Args...),
		LogFile: filepath.Join(s.Dir, "run.log"),
	})
}

// PID returns the application's process ID. It fails until the application is listening.
func (s SerialApp) PID() (int, error) {
	b, err := os.ReadFile(filepath.Join(s.Dir, "pid"))
	if err != nil {
		return 0, err
	}
	return strconv.Atoi(strings.TrimSpace(string(b)))
}

// HealthCheckCount returns how many health checks the application has received.
func (s SerialApp) HealthCheckCount() (int, error) {
	b, err := os.ReadFile(filepath.Join(s.Dir, "checks"))
	if os.IsNotExist(err) {
		return 0, nil
	}
	return strings.Count(string(b), "\n"), err
}

// AwaitReady waits until the application responds with status 200.
func (s SerialApp) AwaitReady(ctx context.Context) error {
	c := testfleet.NewClient(localfleet.LoopbackAddr(s.Port), false)
	return localfleet.Eventually(ctx, func(ctx context.Context) error {
		a := c.Get(ctx)
		if a.Err == nil && a.Status != 200 {
			return fmt.Errorf("status %d", a.Status)
		}
		return a.Err
	})
}
