package draining

import (
	"fmt"
	"net/http"
	"strings"
	"syscall"
	"testing"

	"github.com/rollcall-fleet/rollcall/e2e/harness"
	"github.com/rollcall-fleet/rollcall/e2e/harness/must"
	"github.com/rollcall-fleet/rollcall/envoy"
	"github.com/rollcall-fleet/rollcall/internal/localfleet"
)

// registerAddress starts `rollcall register` for an address, without waiting for it.
func registerAddress(h *harness.Fleet, addr string, flags ...string) *localfleet.Process {
	h.T.Helper()
	args := []string{"register", "--service", h.Service, "--address", addr, "--health", "tcp",
		"--join", h.Addresses.Gossip, "--fleet", h.Pool}
	return h.StartRollcall(h.T.TempDir(), append(args, flags...)...)
}

// startRegistrar starts `rollcall register` for an application, and waits until Envoy has the endpoint on its behalf.
func startRegistrar(h *harness.Fleet, app *localfleet.Upstream, drainTimeout string) *localfleet.Process {
	h.T.Helper()
	p := registerAddress(h, localfleet.LoopbackAddr(app.Port), "--drain-timeout", drainTimeout)
	harness.AwaitLog(h.T, p, "endpoint in service")
	return p
}

// stopAndReadLog stops a process, which must exit with 0, and returns its log.
func stopAndReadLog(t *testing.T, p *localfleet.Process) string {
	t.Helper()
	must.NoError(t, p.Signal(syscall.SIGTERM))
	return harness.AwaitExit(t, p, 0)
}

func assertDrainIncomplete(t *testing.T, log, reason string) {
	t.Helper()
	harness.AssertContains(t, log, "drain incomplete", reason)
	if strings.Contains(log, "msg=drained") {
		t.Errorf("the drain was confirmed:\n%s", log)
	}
}

func newFleetWithApp(t *testing.T, serverFlags ...string) (*harness.Fleet, *localfleet.Upstream) {
	t.Helper()
	h := harness.New(t)
	h.AddEDS(serverFlags...)
	h.AddEnvoy(envoy.DeltaADS, "--no-retries")
	return h, h.AddUnregisteredApp()
}

func TestForgottenConsulRegistrationDoesNotConfirmADrain(t *testing.T) {
	harness.Parallel(t)
	h, app := newFleetWithApp(t, "--consul")
	h.Request(http.StatusOK, http.MethodPut, "/v1/agent/service/register", fmt.Sprintf(
		`{"Name":%q,"Address":"127.0.0.1","Port":%d,"Check":{"TCP":"127.0.0.1:%[2]d","Interval":"1s"}}`, h.Service, app.Port))
	h.AwaitUpstreams(app)
	registrar := startRegistrar(h, app, "10s")
	assertDrainIncomplete(t, stopAndReadLog(t, registrar), "registration that keeps this address in service")
}

func TestKilledRegistrarDoesNotConfirmADrain(t *testing.T) {
	harness.Parallel(t)
	h, app := newFleetWithApp(t)
	killed := startRegistrar(h, app, "50s")
	registrar := startRegistrar(h, app, "50s")
	killed.Kill()
	must.NoError(t, registrar.Signal(syscall.SIGTERM))
	harness.AwaitLog(t, registrar, "msg=drained")
	if n := must.Get(h.Admin.HealthyCount(harness.Context(t), localfleet.Backend))(t); n != 0 {
		t.Errorf("Envoy has %d healthy endpoints after the drain was confirmed", n)
	}
}

func TestOnlyTheLaterOfTwoRegistrarsIsASuccessor(t *testing.T) {
	harness.Parallel(t)
	h, app := newFleetWithApp(t)
	first := startRegistrar(h, app, "1h")
	startRegistrar(h, app, "1h")
	third := startRegistrar(h, app, "10s")
	load := h.StartLoad()
	assertDrainIncomplete(t, stopAndReadLog(t, third), "the earlier rollcall run")
	harness.AssertContains(t, stopAndReadLog(t, first), "msg=drained")
	h.AssertNoFailures(load)
}

func TestStopWithoutAnEDSServerSaysThatItCouldNotDrain(t *testing.T) {
	harness.Parallel(t)
	h := harness.New(t)
	server := h.AddEDS()
	h.AddEnvoy(envoy.DeltaADS)
	library := h.AddUpstream("--drain-timeout", "1h")
	registrar := startRegistrar(h, h.AddUnregisteredApp(), "1h")
	harness.AwaitLog(t, library.Process, "endpoint in service")
	for _, p := range h.WithTwin(server) {
		must.NoError(t, p.Stop(harness.Context(t)))
	}
	for _, p := range []*localfleet.Process{library.Process, registrar} {
		assertDrainIncomplete(t, stopAndReadLog(t, p), "no EDS server is available")
	}
}
