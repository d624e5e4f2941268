package routing

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"

	"github.com/rollcall-fleet/rollcall/e2e/harness"
	"github.com/rollcall-fleet/rollcall/e2e/harness/must"
	"github.com/rollcall-fleet/rollcall/envoy"
	"github.com/rollcall-fleet/rollcall/internal/envoyconfig"
)

func TestHeldRequestIsLoggedWithoutAnEndpoint(t *testing.T) {
	harness.Parallel(t)
	app := httptest.NewServer(failingApp())
	t.Cleanup(app.Close)
	h := harness.New(t)
	h.AddEDS()
	process := h.AddDynamicEnvoy(envoy.DeltaADS)
	// holdUntil stops a service's only endpoint, and calls end once the requests wait. Each has its own text as its ID.
	holdUntil := func(service string, end func(), requests ...string) {
		only := h.AddUpstream("--service", service)
		h.Rollcall("set", service, "--hold", "60s", "--wait")
		h.AwaitProxied(service, "/", http.StatusOK, only.ID+"\n")
		must.NoError(t, only.Stop(harness.Context(t)))
		var callers sync.WaitGroup
		defer callers.Wait()
		for _, request := range requests {
			method, path, _ := strings.Cut(request, ":")
			callers.Go(func() {
				if _, err := h.Proxy(harness.Context(t), method, service, path, "X-Request-Id", request); err != nil {
					t.Error(err)
				}
			})
		}
		h.Eventually("the requests wait", func(ctx context.Context) error {
			active, err := h.Admin.ActiveRequests(ctx, service)
			if err == nil && active < len(requests) {
				err = fmt.Errorf("only %d do", active)
			}
			return err
		})
		end()
	}
	holdUntil("gone", func() { h.Rollcall("set", "gone", "--hold", "off") }, "GET:/lost", "POST:/lost")
	holdUntil("back", func() { registerContainer(h, "back", app.Listener.Addr().String()) }, "GET:/fine", "GET:/own")

	log := finalLog(t, process)
	for id, reason := range map[string]string{
		"GET:/lost":  "the request was held, and got no response",
		"POST:/lost": "the request was held, and got no response",
		"GET:/own":   "the request was held, and then the application sent this status",
	} {
		if line := onlyLineWith(t, log, "id="+id); !strings.Contains(line, reason) || strings.Contains(line, "endpoint") {
			t.Errorf("want %q and no endpoint in: %s", reason, line)
		}
	}
	if strings.Contains(log, "/fine") {
		t.Errorf("a held request that succeeded is logged:\n%s", log)
	}
}

func TestLogSaysWhenTooManyRequestsAreHeld(t *testing.T) {
	harness.Parallel(t)
	const warning = "limit of 1024 held connections"
	h := harness.New(t)
	h.AddEDS()
	process := h.AddDynamicEnvoy(envoy.DeltaADS) // Without --server, it sends no reports.
	only := h.AddUpstream("--hold", "60s")
	h.AwaitServiceUpstreams(h.Service, only)
	must.NoError(t, only.Stop(harness.Context(t)))
	h.AwaitStandIn()
	for range envoyconfig.MaxHeld {
		conn := must.Get(net.Dial("tcp", h.Addresses.Listener))(t)
		t.Cleanup(func() { _ = conn.Close() })
		must.Get(fmt.Fprintf(conn, "GET / HTTP/1.1\r\nHost: %s\r\n\r\n", h.Service))(t)
	}
	h.AwaitHeld(envoyconfig.MaxHeld)
	if log := process.Log(); strings.Contains(log, warning) {
		t.Errorf("no request has been refused, but the log says:\n%s", log)
	}
	h.AwaitProxied(h.Service, "/", http.StatusServiceUnavailable, "")
	harness.AwaitLog(t, process, warning)
}
