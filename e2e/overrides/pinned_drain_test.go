package overrides

import (
	"fmt"
	"net/http"
	"syscall"
	"testing"

	"github.com/rollcall-fleet/rollcall/e2e/harness"
	"github.com/rollcall-fleet/rollcall/e2e/harness/must"
	"github.com/rollcall-fleet/rollcall/envoy"
	"github.com/rollcall-fleet/rollcall/internal/localfleet"
)

func TestPinnedUpstreamReportsAnIncompleteDrain(t *testing.T) {
	harness.Parallel(t)
	h := harness.New(t)
	h.AddEDS()
	h.AddEnvoy(envoy.GRPC)
	pinned := h.AddUpstream("--drain-timeout", "6s")
	h.AwaitUpstreams(pinned)
	h.Request(http.StatusOK, http.MethodPut, "/edsservice/"+h.Service+"?wait=acked", localfleet.HostList(pinned.Port))

	must.NoError(t, pinned.Signal(syscall.SIGTERM))
	h.AwaitLogLine(pinned.Process, "not every Envoy has confirmed", "the pin that keeps this address in service")
	h.AwaitEndpoints(pinned)
}

func TestDeregistrationIsNotAckedWhileAListKeepsTheAddress(t *testing.T) {
	harness.Parallel(t)
	for _, command := range []string{"pin", "merge"} {
		t.Run(command, func(t *testing.T) {
			harness.Parallel(t)
			h := harness.New(t)
			h.AddEDS()
			h.AddEnvoy(envoy.GRPC)
			app := h.AddUnregisteredApp()
			registration := registrationPath(h, app)
			h.Request(http.StatusOK, http.MethodPut, registration, "")
			h.AwaitUpstreams(app)
			h.Rollcall(command, h.Service, localfleet.LoopbackAddr(app.Port), "--probe", "--wait")

			response := h.RequestAt(h.API, http.MethodDelete, registration+"?wait=acked&timeout=6s", "")
			harness.AssertContains(t, response, `"acked":false`, "the "+command, "rollcall help unpin")
			h.AwaitUpstreams(app)

			h.Rollcall("unpin", h.Service, "--yes")
			response = h.Request(http.StatusOK, http.MethodDelete, registration+"?wait=acked", "")
			harness.AssertContains(t, response, `"acked":true`)
		})
	}
}

func TestIncompleteDrainThroughConsulsAPIIsLogged(t *testing.T) {
	harness.Parallel(t)
	h := harness.New(t)
	address := localfleet.LoopbackAddr(harness.FreePort(t))
	consul := localfleet.NewAPI(address)
	eds := h.AddEDS("--consul-http", address)
	h.AddEnvoy(envoy.GRPC)
	app := h.AddUnregisteredApp()
	h.RequestAt(consul, http.MethodPut, "/v1/agent/service/register", fmt.Sprintf(`{"Name":%q,"Port":%d}`, h.Service, app.Port))
	h.AwaitUpstreams(app)
	h.Rollcall("pin", h.Service, localfleet.LoopbackAddr(app.Port), "--wait")

	h.RequestAt(consul, http.MethodPut, "/v1/agent/service/deregister/"+h.Service, "")
	h.AwaitLogLine(eds, "drain incomplete", "the pin that keeps this address in service")
}
