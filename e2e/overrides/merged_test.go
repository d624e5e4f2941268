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
	registration := fmt.Sprintf("/register/%s/127.0.0.1:%d", h.Service, registered.Port)
	h.Request(http.StatusOK, http.MethodPut, registration, "")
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

	for _, gone := range []*localfleet.Upstream{stopped, killed, registered} {
		successor := must.Get(scenarios.StartProgram(harness.Context(t), h.Local, gone.Port))(t)
		t.Cleanup(successor.Kill)
		h.AwaitUpstreams(kept, successor)
		successor.Kill()
		h.AwaitServedCount(h.Service, 1)
	}
}
