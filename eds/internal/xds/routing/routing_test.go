package routing

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	clusterv3 "github.com/envoyproxy/go-control-plane/envoy/config/cluster/v3"
	listenerv3 "github.com/envoyproxy/go-control-plane/envoy/config/listener/v3"
	routev3 "github.com/envoyproxy/go-control-plane/envoy/config/route/v3"
	hcmv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/filters/network/http_connection_manager/v3"
	discoveryv3 "github.com/envoyproxy/go-control-plane/envoy/service/discovery/v3"
	"google.golang.org/protobuf/proto"

	"github.com/rollcall-fleet/rollcall/eds/internal/registry"
	"github.com/rollcall-fleet/rollcall/eds/internal/registry/registrytest"
	"github.com/rollcall-fleet/rollcall/internal/envoyconfig"
)

func snapshot(names ...string) *registry.Snapshot {
	var services []registry.Service
	for _, name := range slices.Sorted(slices.Values(names)) {
		services = append(services, registrytest.Service(name, "10.0.0.1:80"))
	}
	return registrytest.Settled(services...)
}

// nextTable returns the successor of table for a snapshot with these services.
func nextTable(t *testing.T, table *Table, names ...string) *Table {
	t.Helper()
	next, err := table.Next(snapshot(names...))
	if err != nil {
		t.Fatal(err)
	}
	return next
}

// read decodes a resource from both kinds of response, and validates it.
func read[M interface {
	proto.Message
	ValidateAll() error
}](t *testing.T, r *Resource, m M) M {
	t.Helper()
	var sotw discoveryv3.DiscoveryResponse
	var delta discoveryv3.DeltaDiscoveryResponse
	for _, err := range []error{
		proto.Unmarshal(r.Sotw().ReadOnlyData(), &sotw), proto.Unmarshal(r.Delta().ReadOnlyData(), &delta), sotw.GetResources()[0].UnmarshalTo(m), m.ValidateAll(),
	} {
		if err != nil {
			t.Fatal(err)
		}
	}
	if d := delta.GetResources()[0]; !proto.Equal(d.GetResource(), sotw.GetResources()[0]) || d.GetName() != r.Name || d.GetVersion() != r.Version {
		t.Errorf("the delta resource is %v, want the same name, version and content as in state of the world", d)
	}
	return m
}

// hosts returns the routes of a table, in order, as "domain/prefix -> cluster".
func hosts(t *testing.T, table *Table) (list []string) {
	t.Helper()
	for _, h := range read(t, table.Routes.Resources[0], new(routev3.RouteConfiguration)).GetVirtualHosts() {
		for _, r := range forwardingRoutes(h) {
			var to strings.Builder
			to.WriteString(r.GetRoute().GetCluster())
			for _, c := range r.GetRoute().GetWeightedClusters().GetClusters() {
				to.WriteString(fmt.Sprintf("%s=%d ", c.GetName(), c.GetWeight().GetValue()))
			}
			list = append(list, h.GetDomains()[0]+r.GetMatch().GetPathSeparatedPrefix()+" -> "+strings.TrimSpace(to.String()))
		}
	}
	return slices.Compact(list)
}

// forwardingRoutes returns the routes of a virtual host that lead to a service, unlike prefix guards and challenges.
func forwardingRoutes(h *routev3.VirtualHost) []*routev3.Route {
	return slices.DeleteFunc(slices.Clone(h.GetRoutes()), func(r *routev3.Route) bool {
		return r.GetDirectResponse() != nil || r.GetRoute().GetCluster() == envoyconfig.ChallengeCluster
	})
}

func names(s Set) (list []string) {
	for _, r := range s.Resources {
		list = append(list, r.Name)
	}
	return list
}

func equal(t *testing.T, what string, got []string, want ...string) {
	t.Helper()
	if !slices.Equal(got, want) {
		t.Errorf("%s: %q, want %q", what, got, want)
	}
}

func TestEachServiceGetsAClusterAndAVirtualHostWithItsName(t *testing.T) {
	table := nextTable(t, new(Table), "shop", "Cart")
	equal(t, "clusters", names(table.Clusters), "Cart", "shop")
	equal(t, "routes", hosts(t, table), "cart -> Cart", "shop -> shop")
	cluster := read(t, table.Clusters.Resources[1], new(clusterv3.Cluster))
	if cluster.GetEdsClusterConfig().GetEdsConfig().GetAds() == nil || cluster.GetEdsClusterConfig().GetEdsConfig().GetInitialFetchTimeout().AsDuration() != time.Second {
		t.Errorf("the cluster's EDS config is %v, want ADS with an initial fetch timeout of 1s",
			cluster.GetEdsClusterConfig())
	}
	for _, r := range read(t, table.Routes.Resources[0], new(routev3.RouteConfiguration)).GetVirtualHosts()[0].GetRoutes() {
		if a := r.GetRoute(); a.GetTimeout() == nil || a.GetTimeout().AsDuration() != 0 || a.GetIdleTimeout().AsDuration() != time.Hour {
			t.Errorf("timeout %v, idle timeout %v: want none and 1 h", a.GetTimeout(), a.GetIdleTimeout())
		}
	}
}

func TestServiceNameThatIsNotAValidHostGetsAClusterButNoRoute(t *testing.T) {
	odd := []string{"a:b", "ä", "*.x", "a,b", strings.Repeat("x", 64), "a..b", "[::1]"}
	table := nextTable(t, new(Table), append(odd, "ok")...)
	equal(t, "clusters", names(table.Clusters), slices.Sorted(slices.Values(append(odd, "ok")))...)
	equal(t, "routes", hosts(t, table), "ok -> ok")
}

func TestLowerCaseNameGetsTheVirtualHostWhenServiceNamesDifferOnlyInCase(t *testing.T) {
	equal(t, "routes", hosts(t, nextTable(t, new(Table), "SHOP", "Shop", "shop")), "shop -> shop")
	equal(t, "routes", hosts(t, nextTable(t, new(Table), "SHOP", "Shop")), "shop -> SHOP")
}

// Adding or removing a service does rebuild the table.
func TestRoutingTableIsNotRebuiltWhenOnlyEndpointsChange(t *testing.T) {
	snap := snapshot("cart", "shop")
	table, _ := new(Table).Next(snap)
	moved := *snap
	moved.Services = slices.Clone(snap.Services)
	moved.Services[0] = new(*moved.Services[0])
	moved.Services[0].Endpoints = nil
	if again, _ := table.Next(&moved); again != table {
		t.Error("the table was rebuilt although only endpoints have changed")
	}
	later := nextTable(t, table, "cart", "later")
	equal(t, "clusters", names(later.Clusters), "cart", "later")
	equal(t, "routes", hosts(t, later), "cart -> cart", "later -> later")
	equal(t, "clusters without services", names(nextTable(t, later).Clusters))
}

func TestServersWithTheSameServicesComputeTheSameCDSAndRDSVersions(t *testing.T) {
	a := nextTable(t, nextTable(t, new(Table), "b"), "a", "b")
	b := nextTable(t, new(Table), "a", "b")
	if a.Clusters.Version != b.Clusters.Version || a.Routes.Version != b.Routes.Version {
		t.Error("two servers with the same services have different versions, want the same versions")
	}
	if n := ServiceCount(a.Clusters.Version); n != 2 {
		t.Errorf("the version of the clusters encodes %d services, want 2", n)
	}
	if n := ServiceCount(a.Routes.Version); n != 2 {
		t.Errorf("the version of the routes encodes %d services, want 2", n)
	}
}

func TestAccessPolicyHidesTheClustersAndRoutesOfDeniedServices(t *testing.T) {
	snap := routed(rule("a.example/api", "mine"), rule("a.example", "theirs"), rule("b.example", "mine", "theirs"), rule("c.example", "mine"))
	whole, err := new(Table).Next(snap)
	if err != nil {
		t.Fatal(err)
	}
	table := whole.Filter(func(s string) bool { return s == "mine" })
	equal(t, "clusters", names(table.Clusters), "mine")
	equal(t, "routes", hosts(t, table), "a.example/api -> mine", "c.example -> mine")
	if all := whole.Filter(func(string) bool { return true }); all != whole {
		t.Error("a client that may read everything got a copy of the table, want the shared table")
	}
	equal(t, "clusters by name", names(table.NamedClusters([]string{"mine", "other", "theirs"}, func(s string) bool { return s != "theirs" }, Set{})), "mine", "other", "theirs")
}

func TestDiffReturnsChangedAndRemovedResources(t *testing.T) {
	table := nextTable(t, new(Table), "a", "b", "c")
	held := SetOfVersions(map[string]string{"a": table.Clusters.Resources[0].Version, "b": "1-1-old", "gone": "x"})
	changed, removed := table.Clusters.Diff(held)
	equal(t, "changed", names(Set{Resources: changed}), "b", "c")
	equal(t, "removed", removed, "gone")
	changed, removed = table.Clusters.Diff(table.Clusters.Invalidate([]string{"a", "nope", "nope", Wildcard}))
	equal(t, "changed after Invalidate", names(Set{Resources: changed}), "a")
	equal(t, "removed after Invalidate", removed, "nope")
}

// The address is also the name of the listener.
func TestListenerIsBuiltForEachAddressThatAClientAsksFor(t *testing.T) {
	set, err := Listeners([]netip.AddrPort{netip.MustParseAddrPort("[::]:80"), netip.MustParseAddrPort("127.0.0.1:10000"), netip.MustParseAddrPort("[::ffff:127.0.0.1]:10001")}, envoyconfig.ListenerSettings{}, nil)
	if err != nil {
		t.Fatal(err)
	}
	equal(t, "listeners", names(set), "127.0.0.1:10000", "[::]:80", "[::ffff:127.0.0.1]:10001")
	l := read(t, set.Resources[0], new(listenerv3.Listener))
	if a := l.GetAddress().GetSocketAddress(); a.GetAddress() != "127.0.0.1" || a.GetPortValue() != 10000 {
		t.Errorf("the listener's address is %v, want 127.0.0.1:10000", a)
	}
	if a := read(t, set.Resources[2], new(listenerv3.Listener)).GetAddress().GetSocketAddress(); a.GetAddress() != "127.0.0.1" {
		t.Errorf("an IPv4-mapped address became %v, want 127.0.0.1", a)
	}
}

func TestGRPCListenerRoutesToTheServiceInItsTargetName(t *testing.T) {
	set := APIListeners([]string{"payments", "payments:80", "a/b"}, Set{})
	equal(t, "listeners", names(set), "payments", "payments:80")
	for _, r := range set.Resources {
		var manager hcmv3.HttpConnectionManager
		if err := read(t, r, new(listenerv3.Listener)).GetApiListener().GetApiListener().UnmarshalTo(&manager); err != nil {
			t.Fatal(err)
		}
		host := manager.GetRouteConfig().GetVirtualHosts()[0]
		if to := host.GetRoutes()[0].GetRoute().GetCluster(); to != "payments" || host.GetDomains()[0] != "*" {
			t.Errorf("%s: %s leads to %q, want * to lead to payments", r.Name, host.GetDomains(), to)
		}
	}
	if again := APIListeners([]string{"payments"}, set); again.Resources[0] != set.Resources[0] {
		t.Error("an unchanged listener was rebuilt, want it reused")
	}
}

func BenchmarkUnchangedServices(b *testing.B) {
	var all []string
	for i := range 1000 {
		all = append(all, fmt.Sprintf("service-%d", i))
	}
	snap := snapshot(all...)
	table, _ := new(Table).Next(snap)
	for b.Loop() {
		if next, _ := table.Next(snap); next != table {
			b.Fatal("the table was rebuilt although nothing has changed")
		}
	}
}
