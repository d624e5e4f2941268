package e2e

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
	"github.com/rollcall-fleet/rollcall/envoy"
	"github.com/rollcall-fleet/rollcall/internal/localfleet"
)

// A server that dies of SIGTERM at once, and answers /slow once there is a file named finish.
var patientServer = strings.Replace(lateServer, "time.sleep(3)", `while not os.path.exists("finish"): time.sleep(0.01)`, 1)

// Envoy's load reports lack the requests of a cluster that another one has replaced.
func TestProgramEndsOnlyAfterRequestsOfBeforeItsClusterChanged(t *testing.T) {
	t.Parallel()
	for _, api := range []envoy.API{envoy.ADS, envoy.DeltaADS} {
		t.Run(string(api), func(t *testing.T) {
			t.Parallel()
			h := newHarness(t)
			h.eds()
			h.dynamicEnvoy(api)
			dir, port := h.pythonApp()
			must(t, 0, os.WriteFile(filepath.Join(dir, "app.py"), []byte(patientServer), 0o600))
			p := h.command(dir, "run", "--service", h.Service, "--port", port, "--health", "/health", "--drain-timeout", "1m",
				"--join", h.Addresses.Gossip, "--fleet", h.Pool, "--", "python3", "app.py", port)
			h.awaitServiceStatus(h.Service, 200, "python")
			slow := make(chan localfleet.Answer, 1)
			go func() { slow <- h.Client.WithHost(h.Service).WithPath("/slow").Get(testContext(t, waitTimeout)) }()
			awaitLog(t, p, "asked")
			awaitLog(t, h.upstream().Process, "endpoint in service") // half of them may then be unhealthy
			inFlight := func(n uint64) {
				t.Helper()
				h.requests(h.Service, func(s client.Service) bool { return s.Load.InFlight == n })
			}
			inFlight(1)
			h.rollcall("lb-policy", h.Service, "least_request")
			inFlight(0)
			must(t, 0, p.Signal(syscall.SIGTERM))
			h.hasNo(port)
			must(t, 0, os.WriteFile(filepath.Join(dir, "finish"), nil, 0o600))
			if a := <-slow; a.Status != 200 || a.Body != "python" {
				t.Errorf("a request of before the change was answered %d %q, %v", a.Status, a.Body, a.Err)
			}
			_ = p.Wait(testContext(t, waitTimeout)) // its code is the program's
			if !strings.Contains(p.Log(), "msg=drained") {
				t.Error("its drain did not end with its last request")
			}
		})
	}
}

// hasNo waits until Envoy has no host on a port for the fleet's service.
func (h *harness) hasNo(port string) {
	h.t.Helper()
	h.eventually("envoy lets go of a host", func(ctx context.Context) error {
		ports, err := h.Admin.HostPorts(ctx, h.Service)
		if err == nil && slices.Contains(ports, mustFunc(strconv.Atoi(port))(h.t)) {
			err = fmt.Errorf("envoy still has port %s", port)
		}
		return err
	})
}
