package routing

import (
	"context"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/rollcall-fleet/rollcall/e2e/harness"
	"github.com/rollcall-fleet/rollcall/e2e/harness/must"
	"github.com/rollcall-fleet/rollcall/envoy"
	"github.com/rollcall-fleet/rollcall/internal/localfleet"
)

func TestDynamicEnvoyRoutesByHostAndPath(t *testing.T) {
	harness.Parallel(t)
	h := harness.New(t)
	h.AddEDS()
	h.AddDynamicEnvoy(envoy.DeltaADS)
	shop := h.AddUpstream("--service", "shop", "--route", "shop.example/api", "--route", "shop.example")
	cart := h.AddUpstream("--service", "cart")
	h.AwaitServiceUpstreams("cart", cart)
	h.AwaitServiceUpstreams("shop", shop)
	h.Rollcall("route", "set", "shop.example/api/cart", "cart")
	h.Rollcall("route", "set", "both.example", "cart=9", "shop=1")
	h.AwaitConfig([]string{"cart", "shop"},
		"both.example/ cart=9 shop=1", "cart/ cart", "shop/ shop", "shop.example/api/cart cart", "shop.example/api shop", "shop.example/ shop")

	h.AwaitPathUpstreams("shop.example:80", "/api/cart?x=/", cart)
	h.AwaitPathUpstreams("SHOP.example", "/api/cart/", cart)
	h.AwaitPathUpstreams("shop.example", "/api/cartons", shop)
	h.AwaitPathUpstreams("shop.example", "/apis", shop)
	h.AwaitPathUpstreams("both.example", "/", cart, shop)
}

func TestOperatorsRouteMovesRequestsWithoutAFailure(t *testing.T) {
	harness.Parallel(t)
	for _, api := range []envoy.API{envoy.ADS, envoy.DeltaADS} {
		t.Run(string(api), func(t *testing.T) {
			harness.Parallel(t)
			h := harness.New(t)
			server := h.AddEDS()
			h.AddDynamicEnvoy(api)
			old, next := h.AddUpstream("--service", "shop"), h.AddUpstream("--service", "shop-next")
			h.AwaitServiceUpstreams("shop", old)
			h.AwaitServiceUpstreams("shop-next", next)

			load := h.StartLoadOn("shop")
			h.Rollcall("route", "set", "shop", "shop-next", "--reason", "moved")
			h.AwaitServiceUpstreams("shop", next)
			server.Kill()
			h.AddEDS()
			h.AwaitServiceUpstreams("shop", next)
			h.Rollcall("route", "set", "shop", "shop=50", "shop-next=50")
			h.AwaitServiceUpstreams("shop", old, next)
			h.Rollcall("route", "set", "shop", "shop-next")
			h.AwaitServiceUpstreams("shop", next)
			h.Rollcall("route", "rm", "shop")
			h.Rollcall("route", "set", "shop", "shop-next", "--for", "1s")
			h.AwaitServiceUpstreams("shop", old) // by itself
			h.AssertNoFailures(load)
		})
	}
}

// Once the command has returned, each Envoy sends the next request where the route leads, whichever
// server it follows.
func TestAcknowledgedRouteIsAtTheEnvoysOfAllServers(t *testing.T) {
	harness.Parallel(t)
	p := harness.NewPair(t)
	old, next := p.AddUpstream("--service", "shop"), p.AddUpstream("--service", "shop-next")
	var edges [2]*harness.Fleet
	var pid int
	for i, api := range []envoy.API{envoy.ADS, envoy.DeltaADS} {
		at := harness.FreeAddresses(t)
		at.HTTP, at.XDS, at.Gossip = p.At[i].HTTP, p.At[i].XDS, p.At[i].Gossip
		edges[i] = harness.NewAt(t, at)
		pid = harness.ChildOf(t, edges[i].AddDynamicEnvoy(api, "--node-id", "edge-"+string(api)).PID())
		edges[i].AwaitServiceUpstreams("shop", old)
		edges[i].AwaitServiceUpstreams("shop-next", next)
	}
	leadsTo := func(u *localfleet.Upstream) {
		t.Helper()
		for _, h := range edges {
			if a := h.Client.WithHost("shop").Get(harness.Context(t)); a.ID() != u.ID {
				t.Fatalf("status %d, body %q, error %v, want %s", a.Status, a.Body, a.Err, u.ID)
			}
		}
	}
	for range 10 {
		p.Rollcall("route", "set", "shop", "shop-next", "--wait")
		leadsTo(next)
		p.Rollcall("route", "rm", "shop", "--wait")
		leadsTo(old)
	}

	must.NoError(t, syscall.Kill(pid, syscall.SIGSTOP))
	code, out := harness.Rollcall(t, "route", "set", "shop", "shop-next", "--wait-timeout", "1s", "--server", "http://"+p.Addresses.HTTP)
	if code != 5 || !strings.Contains(out, "not every Envoy has acknowledged it within 1s: edge-"+string(envoy.DeltaADS)+"\n") {
		t.Errorf("with an Envoy that is stopped: exit code %d: %s", code, out)
	}
	must.NoError(t, syscall.Kill(pid, syscall.SIGCONT))
	p.Rollcall("route", "set", "shop", "shop-next", "--wait")
	leadsTo(next)
}

// A caller of a service whose members have all left is not told that there is none, also by an EDS
// server that started since.
func TestServiceWithoutMembersKeepsItsRoutes(t *testing.T) {
	harness.Parallel(t)
	h := harness.New(t)
	server := h.AddEDS("--forget", "20s")
	h.AddDynamicEnvoy(envoy.DeltaADS)
	shop := h.AddUpstream("--service", "shop", "--route", "shop.example")
	cart := h.AddUpstream("--service", "cart")
	h.AwaitPathUpstreams("shop.example", "/", shop)
	must.NoError(t, shop.Stop(harness.Context(t)))
	h.AwaitServiceResponse("shop.example", http.StatusServiceUnavailable, "no healthy upstream")
	must.NoError(t, server.Stop(harness.Context(t)))
	h.AddEDS("--forget", "20s")
	late := h.AddUpstream("--service", "late")
	h.AwaitServiceUpstreams("late", late) // so Envoy follows this server
	h.AwaitServiceResponse("shop.example", http.StatusServiceUnavailable, "no healthy upstream")
	h.AwaitServiceResponse("shop.example", http.StatusNotFound, harness.NoRouteText) // it is forgotten in the end
	h.AwaitConfig([]string{"cart", "late"}, "cart/ cart", "late/ late")
	h.AwaitServiceUpstreams("cart", cart)
}

// Whatever happens to routes, Envoy keeps its listener as it is, and so every connection.
func TestChangedRoutesCloseNoConnection(t *testing.T) {
	harness.Parallel(t)
	h := harness.New(t)
	h.AddEDS()
	h.AddDynamicEnvoy(envoy.DeltaADS)
	h.StartEchoUpstream(time.Second)
	h.Eventually("the service", func(ctx context.Context) error {
		if a := h.Client.WithHost("myservice").Get(ctx); a.Body != "plain" {
			return fmt.Errorf("status %d, body %q, error %v", a.Status, a.Body, a.Err)
		}
		return nil
	})
	ws := h.OpenWebSocket("myservice")
	before := must.Get(h.ConfigDump(t.Context()))(t).Listeners()
	if len(before) != 1 || !strings.HasPrefix(before[0], h.Addresses.Listener+" ") || !strings.Contains(before[0], `"route_config_name": "rollcall"`) {
		t.Fatalf("listeners are %s", before)
	}

	shop := h.AddUpstream("--service", "shop", "--route", "shop.example")
	h.AwaitPathUpstreams("shop.example", "/", shop)
	h.Rollcall("route", "set", "myservice", "shop") // the route of the websocket
	h.AwaitServiceUpstreams("myservice", shop)
	must.NoError(t, shop.Stop(harness.Context(t)))
	h.AwaitServiceResponse("myservice", http.StatusServiceUnavailable, "no healthy upstream")
	h.Rollcall("route", "rm", "myservice")
	h.Eventually("the first route", func(ctx context.Context) error {
		if a := h.Client.WithHost("myservice").Get(ctx); a.Body != "plain" {
			return fmt.Errorf("status %d, body %q, error %v", a.Status, a.Body, a.Err)
		}
		return nil
	})
	must.NoError(t, ws.Ping())
	if after := must.Get(h.ConfigDump(t.Context()))(t).Listeners(); !slices.Equal(after, before) {
		t.Errorf("the listener was\n%s\nand is\n%s", before, after)
	}
}

func TestRequestWithoutARouteIsToldSo(t *testing.T) {
	harness.Parallel(t)
	h := harness.New(t)
	h.AddEDS()
	h.AddDynamicEnvoy(envoy.DeltaADS)
	shop := h.AddUpstream("--service", "shop", "--route", "shop.example/api")
	h.AwaitServiceUpstreams("shop", shop)
	h.AwaitProxied("localhost:10000", "/", http.StatusNotFound, harness.NoRouteText)
	h.AwaitProxied("shop.example", "/other", http.StatusNotFound, harness.NoRouteText)

	// An Envoy that does not ask for the text keeps its listener, because a change would close its long connections.
	at := harness.FreeAddresses(t)
	at.HTTP, at.XDS = h.Addresses.HTTP, h.Addresses.XDS
	older := harness.NewAt(t, at)
	boot := older.BootstrapWith("--dynamic", "--eds", at.XDS, "--listen", at.Listener, "--admin", at.Admin)
	node, _ := boot["node"].(map[string]any)
	node["metadata"] = map[string]any{"rollcall": map[string]any{
		"listen": []any{at.Listener}, "error_headers": true, "failure_log": true,
	}}
	older.AddEnvoyWithBootstrap(older.WriteYAML("envoy.yaml", boot))
	older.AwaitProxied("shop", "/", http.StatusOK, "")
	older.AwaitServiceResponse("localhost", http.StatusNotFound, "")
}
