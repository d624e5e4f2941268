package reload

import (
	"context"
	"errors"
	"net"
	"syscall"
	"testing"
	"time"

	"github.com/rollcall-fleet/rollcall/e2e/harness"
	"github.com/rollcall-fleet/rollcall/e2e/harness/must"
	"github.com/rollcall-fleet/rollcall/envoy"
)

func TestReleaseHTTPSEnvoyRefusesConnectionsUntilItIsConfigured(t *testing.T) {
	harness.Parallel(t)
	const host = "shop.example.org"
	h := harness.New(t).NewHTTPS()
	h.Issue(host)
	p := must.Get(h.StartDynamicEnvoy(string(envoy.DeltaADS), "--tls-dir", h.LiveDir()))(t)
	h.AwaitLogLine(p, "waiting for endpoints from the EDS server", h.Addresses.XDS)

	// With its default timeouts, Envoy gives up on the clusters, and then on the routes.
	time.Sleep(2*envoy.DefaultInitialFetchTimeout + 3*time.Second)
	if _, err := net.Dial("tcp", h.Addresses.Listener); !errors.Is(err, syscall.ECONNREFUSED) {
		t.Fatalf("a connection gets the error %v, want it to be refused", err)
	}

	h.AddEDS()
	h.AddUpstream()
	h.Rollcall("route", "set", host, h.Service)
	caller := h.Caller(host)
	h.Eventually("the site works", func(ctx context.Context) error { return caller.Get(ctx).Failure() })
}
