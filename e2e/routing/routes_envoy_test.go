package routing

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"sync/atomic"
	"testing"

	"github.com/rollcall-fleet/rollcall/e2e/harness"
	"github.com/rollcall-fleet/rollcall/e2e/harness/must"
	"github.com/rollcall-fleet/rollcall/e2e/harness/testfleet"
	"github.com/rollcall-fleet/rollcall/envoy"
	"github.com/rollcall-fleet/rollcall/internal/localfleet"
	"github.com/rollcall-fleet/rollcall/internal/testutil/golden"
)

// The parts of Envoy's own configuration that are about what operators set are in a file, as
// Envoy writes them: shares, time-outs, retries, protocol, policy and subsets.
func TestOperatorsRoutesAndSettingsReachEnvoy(t *testing.T) {
	harness.Parallel(t)
	h := harness.New(t)
	h.AddEDS("--subset-keys", "version")
	h.AddDynamicEnvoy(envoy.DeltaADS)
	h.RequestWithHeaders(200, "PATCH", "/edsservice/shop?ahead=true", `{"protocol":"h2","lb_policy":"ring_hash"}`)
	h.RequestWithHeaders(200, "PUT", "/routes/Shop.example.org?prefix=/api/&ahead=true&wait=acked", `{"services":{"shop":95,"shop-next":5}}`)
	// The service has only a placeholder cluster until its first endpoint appears.
	h.RequestWithHeaders(201, "POST", "/edsservice/shop", localfleet.HostList(harness.FreePort(t)))
	h.AwaitHealthyCount("shop", 1)

	var dump struct {
		Configs []struct {
			Cluster map[string]any
			Routes  struct {
				Hosts []map[string]any `json:"virtual_hosts"`
			} `json:"route_config"`
		}
	}
	set := make(map[string]any)
	admin := localfleet.NewAPI(h.Addresses.Admin)
	must.NoError(t, admin.Get(harness.Context(t), "/config_dump?resource=dynamic_active_clusters", &dump))
	for _, c := range dump.Configs {
		if c.Cluster["name"] == "shop" {
			set["cluster"] = c.Cluster
		}
	}
	must.NoError(t, admin.Get(harness.Context(t), "/config_dump?resource=dynamic_route_configs", &dump))
	for _, c := range dump.Configs {
		for _, host := range c.Routes.Hosts {
			if host["name"] == "shop.example.org" {
				set["virtual_host"] = host
			}
		}
	}
	golden.Check(t, "e2e/testdata/operators.json", string(must.Get(json.MarshalIndent(set, "", "  "))(t))+"\n")
}

// A service that breaks off each request has received a POST once, and a GET several times.
func TestOperatorsRouteDoesNotRetryPOST(t *testing.T) {
	harness.Parallel(t)
	h := harness.New(t)
	h.AddEDS()
	h.AddDynamicEnvoy(envoy.ADS)
	var received atomic.Int32
	breaks := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		_, _ = io.Copy(io.Discard, r.Body)
		received.Add(1)
		panic(http.ErrAbortHandler)
	}))
	t.Cleanup(breaks.Close)
	h.RequestWithHeaders(201, "POST", "/edsservice/bad", localfleet.HostList(int(netip.MustParseAddrPort(breaks.Listener.Addr().String()).Port())))
	h.Rollcall("route", "set", "shop", "bad", "--wait")
	h.Eventually("Envoy has the endpoint", func(ctx context.Context) error {
		if hosts, err := h.Admin.HostPorts(ctx, "bad"); err != nil || len(hosts) != 1 {
			return fmt.Errorf("it has %v, %w", hosts, err)
		}
		return nil
	})
	for _, tt := range []struct {
		client *testfleet.Client
		want   int32
	}{{h.Client.WithHost("shop").WithPost(), 1}, {h.Client.WithHost("shop"), 4}} {
		received.Store(0)
		if a := tt.client.Get(harness.Context(t)); a.Status != http.StatusServiceUnavailable || received.Load() != tt.want {
			t.Errorf("received %d times, want %d; status %d, error %v", received.Load(), tt.want, a.Status, a.Err)
		}
	}
}

// Envoy speaks to a service as an operator says, whatever its endpoints are.
func TestOperatorSetsTheProtocolOfAService(t *testing.T) {
	harness.Parallel(t)
	h := harness.New(t)
	h.AddEDS()
	h.AddDynamicEnvoy(envoy.DeltaADS)
	speaks := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { _, _ = io.WriteString(w, r.Proto) }))
	speaks.Config.Protocols = new(http.Protocols)
	speaks.Config.Protocols.SetHTTP1(true)
	speaks.Config.Protocols.SetUnencryptedHTTP2(true)
	speaks.Start()
	t.Cleanup(speaks.Close)
	h.RequestWithHeaders(201, "POST", "/edsservice/shop", localfleet.HostList(int(netip.MustParseAddrPort(speaks.Listener.Addr().String()).Port())))
	h.AwaitServiceResponse("shop", http.StatusOK, "HTTP/1.1")
	for _, set := range [][2]string{{"h2", "HTTP/2.0"}, {"auto", "HTTP/1.1"}} {
		if code, out := harness.Rollcall(t, "protocol", "shop", set[0], "--server", "http://"+h.Addresses.HTTP); code != 0 {
			t.Fatalf("exit code %d: %s", code, out)
		}
		h.AwaitServiceResponse("shop", http.StatusOK, set[1])
	}
}
