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
	"time"

	"github.com/rollcall-fleet/rollcall/client"
	"github.com/rollcall-fleet/rollcall/e2e/callers"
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

// endsAfterItsCalls has a program call two servers, of which the one with a call in flight stops.
func endsAfterItsCalls(h *harness, built *callers.Programs, language string) {
	h.eds()
	dir := h.t.TempDir()
	addr := localfleet.LoopbackAddr(mustFunc(localfleet.FreePort())(h.t))
	_, port, _ := strings.Cut(addr, ":")
	p := h.command(dir, "run", "--service", "payments", "--port", port, "--health", "tcp", "--drain-timeout", "1m",
		"--join", h.Addresses.Gossip, "--fleet", h.Pool, "--", built.Backend, addr, filepath.Join(dir, "finish"))
	h.eventually("the server is in service", func(ctx context.Context) error {
		s, err := h.API.Service(ctx, "payments")
		if err == nil && (len(s.Hosts) != 1 || !s.Hosts[0].Served) {
			err = fmt.Errorf("the endpoints are %+v", s.Hosts)
		}
		return err
	})
	c := h.caller(h.callerOptions(built.Callers[language]))
	c.ask(10)
	awaitLog(h.t, p, "asked")

	// The other server is added only now, because it could otherwise answer all calls before the first is connected.
	other := h.backend()
	ip, otherPort, _ := strings.Cut(other, ":")
	h.request(201, "POST", "/edsservice/payments?wait=acked", fmt.Sprintf(`{"hosts":[{"ip_address":%q,"port":%s}]}`, ip, otherPort))
	must(h.t, 0, p.Signal(syscall.SIGTERM))
	awaitLog(h.t, p, "draining")
	select {
	case <-p.Done():
		h.t.Error("the server ended during a call")
	case <-time.After(1500 * time.Millisecond): // it would have ended after half a second
	}
	must(h.t, 0, os.WriteFile(filepath.Join(dir, "finish"), nil, 0o600))
	if seen := c.seen(); seen[addr]+seen[other] != 10 || seen[addr] == 0 {
		h.t.Errorf("calls during a stop: %v", seen)
	}
	_ = p.Wait(testContext(h.t, waitTimeout)) // its code is the program's
	if !strings.Contains(p.Log(), "msg=drained") {
		h.t.Error("its drain did not end with its last call")
	}
}
