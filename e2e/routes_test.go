package e2e

import (
	"context"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/rollcall-fleet/rollcall/envoy"
	"github.com/rollcall-fleet/rollcall/internal/localfleet"
)

// awaitPathUpstreams is like awaitServiceUpstreams, but for a host and path.
func (h *harness) awaitPathUpstreams(host, path string, us ...*localfleet.Upstream) {
	h.t.Helper()
	var ids []string
	for _, u := range us {
		ids = append(ids, u.ID)
	}
	h.eventually(host+path, func(ctx context.Context) error { return h.Client.WithHost(host).WithPath(path).ExpectIDs(ctx, ids...) })
}

func TestDynamicEnvoyRoutesByHostAndPath(t *testing.T) {
	t.Parallel()
	h := newHarness(t)
	h.eds()
	h.dynamicEnvoy(envoy.DeltaADS)
	shop := h.upstream("--service", "shop", "--route", "shop.example/api", "--route", "shop.example")
	cart := h.upstream("--service", "cart")
	h.awaitServiceUpstreams("cart", cart)
	h.awaitServiceUpstreams("shop", shop)
	h.rollcall("route", "set", "shop.example/api/cart", "cart")
	h.rollcall("route", "set", "both.example", "cart=9", "shop=1")
	h.awaitConfig([]string{"cart", "shop"},
		"both.example/ cart=9 shop=1", "cart/ cart", "shop/ shop", "shop.example/api/cart cart", "shop.example/api shop", "shop.example/ shop")

	h.awaitPathUpstreams("shop.example:80", "/api/cart?x=/", cart)
	h.awaitPathUpstreams("SHOP.example", "/api/cart/", cart)
	h.awaitPathUpstreams("shop.example", "/api/cartons", shop)
	h.awaitPathUpstreams("shop.example", "/apis", shop)
	h.awaitPathUpstreams("both.example", "/", cart, shop)
}

func TestOperatorsRouteMovesRequestsWithoutAFailure(t *testing.T) {
	t.Parallel()
	for _, api := range []envoy.API{envoy.ADS, envoy.DeltaADS} {
		t.Run(string(api), func(t *testing.T) {
			t.Parallel()
			h := newHarness(t)
			server := h.eds()
			h.dynamicEnvoy(api)
			old, next := h.upstream("--service", "shop"), h.upstream("--service", "shop-next")
			h.awaitServiceUpstreams("shop", old)
			h.awaitServiceUpstreams("shop-next", next)

			load := h.loadOn("shop")
			h.rollcall("route", "set", "shop", "shop-next", "--reason", "moved")
			h.awaitServiceUpstreams("shop", next)
			server.Kill()
			h.eds()
			h.awaitServiceUpstreams("shop", next)
			h.rollcall("route", "set", "shop", "shop=50", "shop-next=50")
			h.awaitServiceUpstreams("shop", old, next)
			h.rollcall("route", "set", "shop", "shop-next")
			h.awaitServiceUpstreams("shop", next)
			h.rollcall("route", "set", "shop", "shop-next", "--for", "1s")
			h.awaitServiceUpstreams("shop", old) // by itself
			h.assertNoFailures(load)
		})
	}
}

// Once the command has returned, each Envoy sends the next request where the route leads, whichever
// server it follows.
func TestAcknowledgedRouteIsAtTheEnvoysOfAllServers(t *testing.T) {
	t.Parallel()
	p := newServerPair(t)
	old, next := p.upstream("--service", "shop"), p.upstream("--service", "shop-next")
	var edges [2]*harness
	var pid int
	for i, api := range []envoy.API{envoy.ADS, envoy.DeltaADS} {
		at := mustFunc(localfleet.FreeAddresses())(t)
		at.HTTP, at.XDS, at.Gossip = p.at[i].HTTP, p.at[i].XDS, p.at[i].Gossip
		edges[i] = newHarnessAt(t, at)
		pid = childOf(t, edges[i].dynamicEnvoy(api, "--node-id", "edge-"+string(api)).PID())
		edges[i].awaitServiceUpstreams("shop", old)
		edges[i].awaitServiceUpstreams("shop-next", next)
	}
	leadsTo := func(u *localfleet.Upstream) {
		t.Helper()
		for _, h := range edges {
			if a := h.Client.WithHost("shop").Get(testContext(t, waitTimeout)); a.ID() != u.ID {
				t.Fatalf("status %d, body %q, error %v, want %s", a.Status, a.Body, a.Err, u.ID)
			}
		}
	}
	for range 10 {
		p.rollcall("route", "set", "shop", "shop-next", "--wait")
		leadsTo(next)
		p.rollcall("route", "rm", "shop", "--wait")
		leadsTo(old)
	}

	must(t, 0, syscall.Kill(pid, syscall.SIGSTOP))
	code, out := rollcall(t, "route", "set", "shop", "shop-next", "--wait-timeout", "1s", "--server", "http://"+p.Addresses.HTTP)
	if code != 5 || !strings.Contains(out, "not every Envoy has acknowledged it within 1s: edge-"+string(envoy.DeltaADS)+"\n") {
		t.Errorf("with an Envoy that is stopped: exit code %d: %s", code, out)
	}
	must(t, 0, syscall.Kill(pid, syscall.SIGCONT))
	p.rollcall("route", "set", "shop", "shop-next", "--wait")
	leadsTo(next)
}

// A caller of a service whose members have all left is not told that there is none, also by an EDS
// server that started since.
func TestServiceWithoutMembersKeepsItsRoutes(t *testing.T) {
	t.Parallel()
	h := newHarness(t)
	server := h.eds("--forget", "20s")
	h.dynamicEnvoy(envoy.DeltaADS)
	shop := h.upstream("--service", "shop", "--route", "shop.example")
	cart := h.upstream("--service", "cart")
	h.awaitPathUpstreams("shop.example", "/", shop)
	must(t, 0, shop.Stop(testContext(t, waitTimeout)))
	h.awaitServiceStatus("shop.example", http.StatusServiceUnavailable, "no healthy upstream")
	must(t, 0, server.Stop(testContext(t, waitTimeout)))
	h.eds("--forget", "20s")
	late := h.upstream("--service", "late")
	h.awaitServiceUpstreams("late", late) // so Envoy follows this server
	h.awaitServiceStatus("shop.example", http.StatusServiceUnavailable, "no healthy upstream")
	h.awaitServiceStatus("shop.example", http.StatusNotFound, "") // it is forgotten in the end
	h.awaitConfig([]string{"cart", "late"}, "cart/ cart", "late/ late")
	h.awaitServiceUpstreams("cart", cart)
}

// Whatever happens to routes, Envoy keeps its listener as it is, and so every connection.
func TestChangedRoutesCloseNoConnection(t *testing.T) {
	t.Parallel()
	h := newHarness(t)
	h.eds()
	h.dynamicEnvoy(envoy.DeltaADS)
	h.startUpgrader(time.Second)
	h.eventually("the service", func(ctx context.Context) error {
		if a := h.Client.WithHost("myservice").Get(ctx); a.Body != "plain" {
			return fmt.Errorf("status %d, body %q, error %v", a.Status, a.Body, a.Err)
		}
		return nil
	})
	ws := h.websocketTo("myservice")
	before := mustFunc(h.configured(t.Context()))(t).listeners()
	if len(before) != 1 || !strings.HasPrefix(before[0], h.Addresses.Listener+" ") || !strings.Contains(before[0], `"route_config_name": "rollcall"`) {
		t.Fatalf("listeners are %s", before)
	}

	shop := h.upstream("--service", "shop", "--route", "shop.example")
	h.awaitPathUpstreams("shop.example", "/", shop)
	h.rollcall("route", "set", "myservice", "shop") // the route of the websocket
	h.awaitServiceUpstreams("myservice", shop)
	must(t, 0, shop.Stop(testContext(t, waitTimeout)))
	h.awaitServiceStatus("myservice", http.StatusServiceUnavailable, "no healthy upstream")
	h.rollcall("route", "rm", "myservice")
	h.eventually("the first route", func(ctx context.Context) error {
		if a := h.Client.WithHost("myservice").Get(ctx); a.Body != "plain" {
			return fmt.Errorf("status %d, body %q, error %v", a.Status, a.Body, a.Err)
		}
		return nil
	})
	must(t, 0, ws.echoes())
	if after := mustFunc(h.configured(t.Context()))(t).listeners(); !slices.Equal(after, before) {
		t.Errorf("the listener was\n%s\nand is\n%s", before, after)
	}
}
