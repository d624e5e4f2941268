package draining

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"github.com/rollcall-fleet/rollcall/client"
	"github.com/rollcall-fleet/rollcall/e2e/harness"
	"github.com/rollcall-fleet/rollcall/e2e/harness/must"
	"github.com/rollcall-fleet/rollcall/envoy"
	"github.com/rollcall-fleet/rollcall/internal/localfleet"
)

// A server that dies of SIGTERM at once, and answers /slow once there is a file named finish.
var patientServer = strings.Replace(lateServer, "time.sleep(3)", `while not os.path.exists("finish"): time.sleep(0.01)`, 1)

// Envoy's load reports lack the requests of a cluster that another one has replaced.
func TestDrainWaitsForRequestsThatBeganBeforeAClusterChange(t *testing.T) {
	harness.Parallel(t)
	for _, api := range []envoy.API{envoy.ADS, envoy.DeltaADS} {
		t.Run(string(api), func(t *testing.T) {
			harness.Parallel(t)
			h := harness.New(t)
			h.AddEDS()
			h.AddDynamicEnvoy(api)
			dir, port := h.WritePythonApp()
			must.NoError(t, os.WriteFile(filepath.Join(dir, "app.py"), []byte(patientServer), 0o600))
			p := h.StartRollcall(dir, "run", "--service", h.Service, "--port", port, "--health", "/health", "--drain-timeout", "1m",
				"--join", h.Addresses.Gossip, "--fleet", h.Pool, "--", "python3", "app.py", port)
			h.AwaitServiceResponse(h.Service, 200, "python")
			slow := make(chan localfleet.Answer, 1)
			go func() { slow <- h.Client.WithHost(h.Service).WithPath("/slow").Get(harness.Context(t)) }()
			harness.AwaitLog(t, p, "asked")
			harness.AwaitLog(t, h.AddUpstream().Process, "endpoint in service") // half of them may then be unhealthy
			inFlight := func(n uint64) {
				t.Helper()
				h.AwaitReportedLoad(h.Service, func(s client.Service) bool { return s.Load.InFlight == n })
			}
			inFlight(1)
			h.Rollcall("lb-policy", h.Service, "least_request")
			inFlight(0)
			must.NoError(t, p.Signal(syscall.SIGTERM))
			hasNo(h, port)
			must.NoError(t, os.WriteFile(filepath.Join(dir, "finish"), nil, 0o600))
			if a := <-slow; a.Status != 200 || a.Body != "python" {
				t.Errorf("a request of before the change was answered %d %q, %v", a.Status, a.Body, a.Err)
			}
			_ = p.Wait(harness.Context(t)) // its code is the program's
			if !strings.Contains(p.Log(), "msg=drained") {
				t.Error("its drain did not end with its last request")
			}
		})
	}
}

// hasNo waits until Envoy has no host on a port for the fleet's service.
func hasNo(h *harness.Fleet, port string) {
	h.T.Helper()
	h.Eventually("envoy lets go of a host", func(ctx context.Context) error {
		ports, err := h.Admin.HostPorts(ctx, h.Service)
		if err == nil && slices.Contains(ports, must.Get(strconv.Atoi(port))(h.T)) {
			err = fmt.Errorf("envoy still has port %s", port)
		}
		return err
	})
}
