package draining

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/rollcall-fleet/rollcall/client"
	"github.com/rollcall-fleet/rollcall/e2e/harness"
	"github.com/rollcall-fleet/rollcall/e2e/harness/must"
	"github.com/rollcall-fleet/rollcall/envoy"
	"github.com/rollcall-fleet/rollcall/internal/localfleet"
)

// A server that dies of SIGTERM at once, whatever it is doing. It answers /slow after 3 s, and says
// when it is asked.
var lateServer = strings.Replace(harness.PythonServer, "        sick =", `        if self.path == "/slow":
            import time
            print("asked", flush=True)
            time.sleep(3)
        sick =`, 1)

// heldServer is like lateServer, but answers /slow only when its directory has a file named release.
var heldServer = strings.Replace(lateServer, "time.sleep(3)", `while not os.path.exists("release"): time.sleep(0.05)`, 1)

func TestProgramEndsOnlyAfterItsRequestsInFlight(t *testing.T) {
	harness.Parallel(t)
	h := harness.New(t)
	dir, port := h.WritePythonApp()
	endsAfterItsRequests(h, dir, lateServer, "run", "--service", h.Service, "--port", port, "--health", "/health", "--join", h.Addresses.Gossip, "--fleet", h.Pool, "--", "python3", "app.py", port)
}

func TestProgramEndsOnlyAfterTheRequestsToAPortThatItRegisters(t *testing.T) {
	harness.Parallel(t)
	h := harness.New(t)
	dir, port := h.WritePythonApp()
	main := strconv.Itoa(harness.FreePort(t))
	const serve = "http.server.ThreadingHTTPServer(("
	app := strings.Replace(lateServer, serve, `import threading
threading.Thread(target=http.server.ThreadingHTTPServer(("127.0.0.1", int(sys.argv[2])), H).serve_forever, daemon=True).start()
`+serve, 1)
	config := fmt.Sprintf("service: %s\naddress: 127.0.0.1:%s\nhealth: /health\njoin: [%q]\nfleet: %s\n", h.Service, port, h.Addresses.Gossip, h.Pool)
	must.NoError(t, os.WriteFile(filepath.Join(dir, "second.yaml"), []byte(config), 0o600))
	endsAfterItsRequests(h, dir, app, "run", "--service", "main", "--port", main, "--health", "/health", "--join", h.Addresses.Gossip, "--fleet", h.Pool,
		"--", "sh", "-c", fmt.Sprintf("%s register --config second.yaml & exec python3 app.py %s %s", h.Binary, main, port))
}

// A removed endpoint is in no report, so that nobody knew of its requests where its connections are not to be seen.
func TestEnvoyReportsTheRequestsAtTheLastEndpointThatDrains(t *testing.T) {
	harness.Parallel(t)
	h := harness.New(t)
	h.AddEDS()
	h.AddEnvoy(envoy.GRPC)
	dir, port := h.WritePythonApp()
	must.NoError(t, os.WriteFile(filepath.Join(dir, "app.py"), []byte(heldServer), 0o600))
	p := h.StartRollcall(dir, "run", "--service", h.Service, "--port", port, "--health", "/health", "--join", h.Addresses.Gossip, "--fleet", h.Pool,
		"--drain-timeout", "5m", "--", "python3", "app.py", port)
	h.AwaitResponse(200, "python")
	slow := make(chan localfleet.Answer, 1)
	go func() { slow <- h.Client.WithTimeout(3 * harness.Timeout).WithPath("/slow").Get(t.Context()) }()
	h.AwaitReportedLoad(h.Service, func(s client.Service) bool { return s.Load.InFlight == 1 })
	must.NoError(t, p.Signal(syscall.SIGTERM))
	h.Eventually("Envoy has the drain", func(ctx context.Context) error {
		healthy, err := h.Admin.HealthyCount(ctx, localfleet.Backend)
		if err == nil && healthy > 0 {
			err = fmt.Errorf("it has %d healthy endpoints", healthy)
		}
		return err
	})
	// The request must stay in the reports for several of their intervals.
	for end := time.Now().Add(3 * time.Second); time.Now().Before(end); time.Sleep(50 * time.Millisecond) {
		if h.CheckReportedLoad(harness.Context(t), h.Service, func(s client.Service) bool { return s.Load.InFlight == 0 }) == nil {
			t.Fatal("the request in flight is in no report")
		}
	}
	must.NoError(t, os.WriteFile(filepath.Join(dir, "release"), nil, 0o600))
	if a := <-slow; a.Status != 200 {
		t.Errorf("the last request was answered %d, %v", a.Status, a.Err)
	}
}

// endsAfterItsRequests runs an app with a command, and stops it while it answers a request.
func endsAfterItsRequests(h *harness.Fleet, dir, app string, command ...string) {
	t := h.T
	t.Helper()
	h.AddEDS()
	h.AddEnvoy(envoy.DeltaADS)
	must.NoError(t, os.WriteFile(filepath.Join(dir, "app.py"), []byte(app), 0o600))
	p := h.StartRollcall(dir, command...)
	h.AwaitResponse(200, "python")
	slow := make(chan localfleet.Answer, 1)
	go func() { slow <- h.Client.WithPath("/slow").Get(harness.Context(t)) }()
	harness.AwaitLog(t, p, "asked")
	harness.AwaitLog(t, h.AddUpstream().Process, "endpoint in service") // half of them may then be unhealthy
	must.NoError(t, p.Signal(syscall.SIGTERM))
	a := <-slow
	answered := time.Now()
	if a.Status != 200 || a.Body != "python" {
		t.Errorf("a request in flight was answered %d %q, %v", a.Status, a.Body, a.Err)
	}
	_ = p.Wait(harness.Context(t)) // its code is the program's
	fmt.Fprintln(t.Output(), "the program ended", time.Since(answered), "after its last request")
	if log := p.Log(); !strings.Contains(log, "msg=drained") || strings.Contains(log, "stopping anyway") {
		t.Error("its drain did not end with its last request")
	}
}
