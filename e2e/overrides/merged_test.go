package overrides

import (
	"fmt"
	"net/http"
	"syscall"
	"testing"

	"github.com/rollcall-fleet/rollcall/e2e/harness"
	"github.com/rollcall-fleet/rollcall/e2e/harness/must"
	"github.com/rollcall-fleet/rollcall/e2e/scenarios"
	"github.com/rollcall-fleet/rollcall/envoy"
	"github.com/rollcall-fleet/rollcall/internal/localfleet"
)

func TestMergedAddressIsOutWhileItsEndpointDrainsOrItsPortIsClosed(t *testing.T) {
	harness.Parallel(t)
	h := harness.New(t)
	h.AddEDS()
	h.AddEnvoy(envoy.GRPC)
	kept, stopped, killed := h.AddUpstream(), h.AddUpstream(), h.AddUpstream()
	wrapped, registered := h.RunPythonApp(), h.AddUnregisteredApp()
	h.Request(http.StatusOK, http.MethodPut, registrationPath(h, registered), "")
	h.AwaitUpstreams(kept, stopped, killed, wrapped, registered)
	response := h.Request(http.StatusCreated, http.MethodPost, "/edsservice/"+h.Service+"?wait=acked",
		localfleet.HostList(stopped.Port, killed.Port, wrapped.Port, registered.Port))
	harness.AssertContains(t, response, "is also registered", "--probe")

	load := h.StartLoad()
	must.NoError(t, stopped.Stop(harness.Context(t)))
	must.NoError(t, wrapped.Signal(syscall.SIGTERM))
	harness.AwaitExit(t, wrapped.Process, 128+int(syscall.SIGTERM))
	h.AwaitServedCount(h.Service, 3)
	h.AssertNoFailures(load)

	killed.Kill()
	registered.Kill()
	h.AwaitServedCount(h.Service, 1)
	h.AwaitUpstreams(kept)

	assertServedOnlyWhileListening(t, h, kept, stopped, killed, registered)
}

func TestDeadMergedAddressStaysOutUntilSomethingListensThere(t *testing.T) {
	harness.Parallel(t)
	for _, forget := range []string{"1h", "1s"} {
		t.Run("forget "+forget, func(t *testing.T) {
			harness.Parallel(t)
			h := harness.New(t)
			server := h.AddEDS("--forget", forget)
			h.AddEnvoy(envoy.GRPC, "--no-retries")
			kept, stopped, killed := h.AddUpstream(), h.AddUpstream(), h.AddUpstream()
			registered := h.AddUnregisteredApp()
			h.Request(http.StatusOK, http.MethodPut, registrationPath(h, registered), "")
			h.AwaitUpstreams(kept, stopped, killed, registered)
			h.Request(http.StatusCreated, http.MethodPost, "/edsservice/"+h.Service+"?wait=acked",
				localfleet.HostList(kept.Port, stopped.Port, killed.Port, registered.Port))
			killed.Kill()
			registered.Kill()
			must.NoError(t, stopped.Stop(harness.Context(t)))
			h.AwaitEndpoints(kept)
			h.AwaitUpstreams(kept)

			load := h.StartLoad()
			for range 2 { // The second start reads what a server saved that never saw the endpoints alive.
				must.NoError(t, server.Stop(harness.Context(t)))
				server = h.AddEDS("--forget", forget)
				h.AwaitWords("1/1", "hosts", h.Service) // Envoy has acknowledged this server's endpoints.
				h.AwaitServedCount(h.Service, 1)
			}
			h.AssertNoFailures(load)

			assertServedOnlyWhileListening(t, h, kept, stopped, killed, registered)
		})
	}
}

// assertServedOnlyWhileListening starts and kills another program on the port of each departed upstream.
func assertServedOnlyWhileListening(t *testing.T, h *harness.Fleet, kept *localfleet.Upstream, departed ...*localfleet.Upstream) {
	t.Helper()
	for _, gone := range departed {
		successor := must.Get(scenarios.StartProgram(harness.Context(t), h.Local, gone.Port))(t)
		t.Cleanup(successor.Kill)
		h.AwaitUpstreams(kept, successor)
		successor.Kill()
		h.AwaitServedCount(h.Service, 1)
	}
}

func registrationPath(h *harness.Fleet, app *localfleet.Upstream) string {
	return fmt.Sprintf("/register/%s/127.0.0.1:%d", h.Service, app.Port)
}
