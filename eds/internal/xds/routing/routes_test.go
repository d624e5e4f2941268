package routing

import (
	"slices"
	"strings"
	"testing"
	"time"

	routev3 "github.com/envoyproxy/go-control-plane/envoy/config/route/v3"

	"github.com/rollcall-fleet/rollcall/eds/internal/override/route"
	"github.com/rollcall-fleet/rollcall/eds/internal/registry"
	"github.com/rollcall-fleet/rollcall/fleet"
)

// rule returns a rule that splits a route equally between the services.
func rule(at string, to ...string) route.Rule {
	host, prefix, _ := strings.Cut(at, "/")
	r := route.Rule{Host: host, Prefix: "/" + prefix}
	for _, service := range to {
		r.To = append(r.To, route.Target{Service: service, Weight: 1})
	}
	return r
}

// routed returns a Snapshot with these rules, which must be sorted, and their target services.
func routed(rules ...route.Rule) *registry.Snapshot {
	var services []string
	for _, r := range rules {
		for _, to := range r.To {
			services = append(services, to.Service)
		}
	}
	snap := snapshot(slices.Compact(slices.Sorted(slices.Values(services)))...)
	snap.Routes = &route.Table{Rules: rules}
	return snap
}

func TestRoutesOfAHostAreOrderedByLongestPrefix(t *testing.T) {
	split := rule("shop.example/api", "old", "new")
	split.To[0].Weight = 95
	table, err := new(Table).Next(routed(rule("cart.example", "cart"), rule("shop.example/api/v1", "v1"), split, rule("shop.example", "web")))
	if err != nil {
		t.Fatal(err)
	}
	equal(t, "routes", hosts(t, table), "cart.example -> cart", "shop.example/api/v1 -> v1", "shop.example/api -> old=95 new=1", "shop.example -> web")
	equal(t, "clusters of the host", table.Hosts.Resources[1].Clusters, "new", "old", "v1", "web")
}

// The routes also allow long-lived streams: they have no request timeout, and they accept WebSocket upgrades.
func TestDefaultRoutesRetryPOSTOnlyIfTheUpstreamDidNotProcessIt(t *testing.T) {
	table, err := new(Table).Next(routed(rule("shop.example/api", "shop")))
	if err != nil {
		t.Fatal(err)
	}
	routes := forwardingRoutes(read(t, table.Routes.Resources[0], new(routev3.RouteConfiguration)).GetVirtualHosts()[0])
	for _, r := range routes {
		a := r.GetRoute()
		if a.GetTimeout() == nil || a.GetTimeout().AsDuration() != 0 || a.GetIdleTimeout().AsDuration() != time.Hour {
			t.Errorf("timeout %v, idle timeout %v: want none and 1 h", a.GetTimeout(), a.GetIdleTimeout())
		}
		if len(a.GetUpgradeConfigs()) != 1 || a.GetUpgradeConfigs()[0].GetUpgradeType() != "websocket" {
			t.Errorf("the upgrades are %v, want only websocket", a.GetUpgradeConfigs())
		}
	}
	if last := routes[len(routes)-1]; len(last.GetMatch().GetHeaders()) > 0 || last.GetRoute().GetRetryPolicy().GetRetryOn() != "connect-failure,refused-stream,reset-before-request" {
		t.Errorf("the last route is %v, want it to match any method and retry only unprocessed requests", last)
	}
}

func TestInvalidRouteIsOmittedWithoutAffectingOtherRoutes(t *testing.T) {
	heavy := rule("b.example/heavy", "good", "x")
	heavy.To[0].Weight = 1<<32 - 1
	snap := routed(rule("a.example", "xds_cluster"), rule("b\n.example", "good"), rule("b.example/a?b", "good"), heavy, rule("b.example/none"), rule("b.example/ok", "good"), rule("c.example", "good"))
	table, err := new(Table).Next(snap)
	if err == nil {
		t.Fatal("Next returned no error, want the invalid routes reported")
	}
	for _, named := range []string{`route a.example: service name "xds_cluster" is reserved for the cluster`, "b.example/a?b: ", "b.example/heavy: the weights of its services add up to 4294967296", "b.example/none: ", "route b\n.example: "} {
		if !strings.Contains(err.Error(), named) {
			t.Errorf("%q is not in the error: %v", named, err)
		}
	}
	equal(t, "clusters", names(table.Clusters), "good", "x")
	equal(t, "routes", hosts(t, table), "b.example/ok -> good", "c.example -> good")
	again := *snap
	again.Routes = &route.Table{Rules: slices.Concat(snap.Routes.Rules, []route.Rule{rule("d.example", "good")})}
	if _, err = table.Next(&again); err != nil {
		t.Errorf("the next update returned %v, want each invalid route reported only once", err)
	}
}

func TestRouteChangeRebuildsOnlyItsVirtualHost(t *testing.T) {
	before, _ := new(Table).Next(routed(rule("a.example", "a"), rule("b.example", "b"), rule("c.example", "c")))
	after, err := before.Next(routed(rule("a.example", "a"), rule("b.example", "c"), rule("c.example", "c")))
	if err != nil {
		t.Fatal(err)
	}
	var made []string
	for i, h := range after.Hosts.Resources {
		if h != before.Hosts.Resources[i] {
			made = append(made, h.Name)
		}
	}
	equal(t, "rebuilt virtual hosts", made, "b.example")
	equal(t, "routes", hosts(t, after), "a.example -> a", "b.example -> c", "c.example -> c")
}

func TestGRPCWebConversionFollowsAChangeOfTheProtocol(t *testing.T) {
	table := new(Table)
	for _, protocol := range []string{"", fleet.ProtocolH2, ""} {
		snap := routed(rule("shop.example", "shop"))
		snap.Services[0].Protocol = protocol
		var err error
		if table, err = table.Next(snap); err != nil {
			t.Fatal(err)
		}
		host := read(t, table.Routes.Resources[0], new(routev3.RouteConfiguration)).GetVirtualHosts()[0]
		_, converts := forwardingRoutes(host)[0].GetTypedPerFilterConfig()["envoy.filters.http.grpc_web"]
		if want := protocol == fleet.ProtocolH2; converts != want {
			t.Errorf("with the protocol %q, the route converts gRPC-Web: %t, want %t", protocol, converts, want)
		}
	}
}

func TestUnregisteredServiceGetsAClusterWhenARoutePointsToIt(t *testing.T) {
	snap := snapshot("known")
	snap.Routes = &route.Table{Rules: []route.Rule{rule("a.example", "planned"), rule("b.example", "planned", "known")}}
	table, err := new(Table).Next(snap)
	if err != nil {
		t.Fatal(err)
	}
	equal(t, "clusters", names(table.Clusters), "known", "planned")
}

// The access policy applies to public routes too. If no list of public routes exists, every route is public.
func TestInternetFacingEnvoysGetOnlyRoutesMarkedPublic(t *testing.T) {
	snap := routed(rule("a.example", "a"), rule("b.example", "b"), rule("c.example", "c"))
	table, err := new(Table).Next(snap)
	if err != nil {
		t.Fatal(err)
	}
	equal(t, "unrestricted public routes", hosts(t, table.Public()), hosts(t, table)...)
	snap.Routes = &route.Table{Rules: snap.Routes.Rules, Public: &route.Table{Rules: snap.Routes.Rules[1:]}}
	if table, err = table.Next(snap); err != nil {
		t.Fatal(err)
	}
	equal(t, "routes", hosts(t, table), "a.example -> a", "b.example -> b", "c.example -> c")
	equal(t, "public routes", hosts(t, table.Public()), "b.example -> b", "c.example -> c")
	filtered := table.Filter(func(service string) bool { return service != "c" })
	equal(t, "readable public routes", hosts(t, filtered.Public()), "b.example -> b")
}
