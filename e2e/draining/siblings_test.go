package draining

import (
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/rollcall-fleet/rollcall/e2e/harness"
	"github.com/rollcall-fleet/rollcall/e2e/harness/must"
	"github.com/rollcall-fleet/rollcall/envoy"
	"github.com/rollcall-fleet/rollcall/internal/localfleet"
)

// The application runs for the service "main". Envoy calls it only through a second registration of its address.
func TestStopDrainsTheOtherServicesOfItsAddress(t *testing.T) {
	harness.Parallel(t)
	for name, register := range map[string]func(h *harness.Fleet, addr string){
		"rollcall register": func(h *harness.Fleet, addr string) { registerAddress(h, addr) },
		"PUT /register": func(h *harness.Fleet, addr string) {
			h.Request(http.StatusOK, http.MethodPut, "/register/"+h.Service+"/"+addr, `{"health":"tcp"}`)
		},
	} {
		t.Run(name, func(t *testing.T) {
			harness.Parallel(t)
			h := harness.New(t)
			h.AddEDS()
			h.AddEnvoy(envoy.DeltaADS, "--no-retries")
			dir, port := h.WritePythonApp()
			must.NoError(t, os.WriteFile(filepath.Join(dir, "app.py"), []byte(lateServer), 0o600))
			run := func() *localfleet.Process {
				p := h.StartRollcall(dir, "run", "--service", "main", "--port", port, "--health", "/health", "--drain-timeout", "1m",
					"--join", h.Addresses.Gossip, "--fleet", h.Pool, "--", "python3", "app.py", port)
				h.AwaitServedCount("main", 1)
				return p
			}
			p := run()
			register(h, "127.0.0.1:"+port)
			h.AwaitResponse(http.StatusOK, "python")

			slow := make(chan localfleet.Answer, 1)
			go func() { slow <- h.Client.WithPath("/slow").Get(harness.Context(t)) }()
			harness.AwaitLog(t, p, "asked")
			must.NoError(t, p.Signal(syscall.SIGTERM))
			h.AwaitServedCount(h.Service, 0)
			if a := <-slow; a.Status != http.StatusOK {
				t.Errorf("the request in flight was answered %d, %v", a.Status, a.Err)
			}
			_ = p.Wait(harness.Context(t)) // Its exit code is the application's.
			if log := p.Log(); !strings.Contains(log, "msg=drained") {
				t.Errorf("the drain was not confirmed:\n%s", log)
			}

			run()
			if name == "PUT /register" { // An application renews its registration, which may have ended meanwhile.
				register(h, "127.0.0.1:"+port)
			}
			h.AwaitResponse(http.StatusOK, "python")
		})
	}
}

func TestEndOfARegistrationDrainsNoOtherService(t *testing.T) {
	harness.Parallel(t)
	h, app := newFleetWithApp(t)
	startRegistrar(h, app, "1m")
	other := registerAddress(h, localfleet.LoopbackAddr(app.Port), "--service", "other")
	h.AwaitServedCount("other", 1)
	h.AwaitUpstreams(app)
	load := h.StartLoad()
	harness.AssertContains(t, stopAndReadLog(t, other), "msg=drained")
	h.AssertNoFailures(load)
}
