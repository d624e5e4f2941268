package consul

import (
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/rollcall-fleet/rollcall/e2e/harness"
	"github.com/rollcall-fleet/rollcall/e2e/harness/must"
	"github.com/rollcall-fleet/rollcall/internal/localfleet"
)

// The check has at most one regular run during the test, so the changes have to come from the probe of the port.
func TestCheckWithALongIntervalDelaysNeitherARemovalNorAReturn(t *testing.T) {
	harness.Parallel(t)
	h := harness.New(t)
	h.AddEDS("--consul")
	port := harness.FreePort(t)
	start := func(status int) *httptest.Server {
		handler := http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			w.WriteHeader(status)
		})
		app := &httptest.Server{
			Listener: must.Get(net.Listen("tcp", localfleet.LoopbackAddr(port)))(t),
			Config:   &http.Server{Handler: handler, ReadHeaderTimeout: harness.Timeout},
		}
		app.Start()
		t.Cleanup(app.Close)
		return app
	}
	crash := func(app *httptest.Server) {
		app.Close()
		h.Eventually("the endpoint is dead", harness.Responds(h.API, "/edsservice/shop", `"dead"`))
		must.NoError(t, harness.HasServed(h.API, "shop", false)(t.Context()))
	}

	app := start(http.StatusOK)
	h.Request(http.StatusOK, http.MethodPut, "/v1/agent/service/register",
		fmt.Sprintf(`{"Name":"shop","Port":%d,"Check":{"HTTP":"http://localhost:%[1]d/","Interval":"1h"}}`, port))
	h.Eventually("the endpoint is served", harness.HasServed(h.API, "shop", true))
	crash(app)

	app = start(http.StatusServiceUnavailable)
	h.Eventually("the check fails", harness.Responds(h.API, "/v1/health/checks/shop", "503 Service Unavailable"))
	must.NoError(t, harness.HasServed(h.API, "shop", false)(t.Context()))
	crash(app)

	start(http.StatusOK)
	h.Eventually("the endpoint returns", harness.HasServed(h.API, "shop", true))
}
