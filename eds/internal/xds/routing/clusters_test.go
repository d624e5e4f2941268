package routing

import (
	"fmt"
	"strings"
	"testing"
	"time"

	clusterv3 "github.com/envoyproxy/go-control-plane/envoy/config/cluster/v3"
	httpv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/upstreams/http/v3"

	"github.com/rollcall-fleet/rollcall/eds/internal/override/zoneaware"
	"github.com/rollcall-fleet/rollcall/fleet"
)

func TestClusterUsesTheProtocolAndBalancingPolicyOfItsService(t *testing.T) {
	snap := snapshot("new", "plain")
	snap.Services[0].Protocol, snap.Services[0].Policy = fleet.ProtocolH2, "least_request"
	table, err := New(Options{Subsets: [][]string{{"version"}, {"version", "stage"}}}).Next(snap)
	if err != nil {
		t.Fatal(err)
	}
	chosen, plain := read(t, table.Clusters.Resources[0], new(clusterv3.Cluster)), read(t, table.Clusters.Resources[1], new(clusterv3.Cluster))
	if chosen.GetLbPolicy() != clusterv3.Cluster_LEAST_REQUEST || plain.GetLbPolicy() != clusterv3.Cluster_ROUND_ROBIN {
		t.Errorf("the policies are %s and %s, want LEAST_REQUEST and ROUND_ROBIN",
			chosen.GetLbPolicy(), plain.GetLbPolicy())
	}
	for cluster, wantHTTP2 := range map[*clusterv3.Cluster]bool{chosen: true, plain: false} {
		var options httpv3.HttpProtocolOptions
		for _, packed := range cluster.GetTypedExtensionProtocolOptions() {
			if err := packed.UnmarshalTo(&options); err != nil {
				t.Fatal(err)
			}
		}
		if isHTTP2 := options.GetExplicitHttpConfig().GetHttp2ProtocolOptions() != nil; isHTTP2 != wantHTTP2 {
			t.Errorf("the protocol of %s is %v, want HTTP/2 only for the h2 service", cluster.GetName(), &options)
		}
	}
	var sets []string
	for _, s := range plain.GetLbSubsetConfig().GetSubsetSelectors() {
		sets = append(sets, strings.Join(s.GetKeys(), "+"))
	}
	equal(t, "subsets", sets, "stage+version", "version")

	snap = snapshot("new", "plain")
	after, err := table.Next(snap)
	if err != nil {
		t.Fatal(err)
	}
	if after.Clusters.Resources[0] == table.Clusters.Resources[0] || after.Clusters.Resources[1] != table.Clusters.Resources[1] {
		t.Error("the wrong clusters were rebuilt, want only the changed cluster")
	}
	named := after.NamedClusters([]string{"new", "unknown"}, nil, table.NamedClusters([]string{"new", "unknown"}, nil, Set{}))
	if named.Resources[0] != after.Clusters.Resources[0] {
		t.Error("a client that asks for the cluster by name keeps the old settings")
	}
}

func TestClusterUsesLocalityWeightsOnlyWithZoneOrRegionPreference(t *testing.T) {
	for _, tt := range []struct {
		fleet, service zoneaware.Scope
		follow         bool
	}{{zoneaware.Off, "", false}, {zoneaware.Zone, "", true}, {zoneaware.Off, zoneaware.Region, true}, {zoneaware.Zone, zoneaware.Off, false}} {
		snap := snapshot("web")
		snap.Services[0].Near = tt.service
		table, err := New(Options{Near: tt.fleet}).Next(snap)
		if err != nil {
			t.Fatal(err)
		}
		c := read(t, table.Clusters.Resources[0], new(clusterv3.Cluster))
		if follows := c.GetCommonLbConfig().GetLocalityWeightedLbConfig() != nil; follows != tt.follow {
			t.Errorf("%+v: the load balancer config is %v, want locality weights only with a preference",
				tt, c.GetCommonLbConfig())
		}
	}
}

// subsetsOf returns the sets of keys by which Envoy sorts the endpoints of the first cluster.
func subsetsOf(t *testing.T, opts Options) (*clusterv3.Cluster_LbSubsetConfig, []string) {
	t.Helper()
	config := read(t, nextTable(t, New(opts), "web").Clusters.Resources[0], new(clusterv3.Cluster)).GetLbSubsetConfig()
	var sets []string
	for _, s := range config.GetSubsetSelectors() {
		sets = append(sets, strings.Join(s.GetKeys(), "+"))
	}
	return config, sets
}

func TestLBSubsetSelectorsCoverEveryCombinationOfUpToThreeKeys(t *testing.T) {
	_, sets := subsetsOf(t, Options{Subsets: [][]string{{"version"}, {"stage"}, {"az", "region"}}})
	equal(t, "subsets", sets, "az+region", "az+region+stage", "az+region+stage+version", "az+region+version", "stage", "stage+version", "version")
	// Three keys get all combinations, four or five get pairs, and six get no combinations.
	for tags, want := range map[int]int{3: 7, 4: 10, 5: 15, 6: 6} {
		var many [][]string
		for i := range tags {
			many = append(many, []string{fmt.Sprintf("tag-%d", i)})
		}
		if _, sets = subsetsOf(t, Options{Subsets: many}); len(sets) != want {
			t.Errorf("%d tags make %d subsets, want %d", tags, len(sets), want)
		}
	}
}

// A header value is a string, but users' own routes match "canary" as a boolean, so the header needs its own key.
func TestCanaryRoutingByHeaderGetsItsOwnLBSubsetKey(t *testing.T) {
	_, sets := subsetsOf(t, Options{Subsets: [][]string{{"canary"}, {"version"}}})
	equal(t, "subsets", sets, "canary", "version", "version+x-rollcall-tag-canary", "x-rollcall-tag-canary")
}

func TestLBSubsetsUseLocalityWeightsOnlyWithZoneAwareRouting(t *testing.T) {
	for scope, follow := range map[zoneaware.Scope]bool{zoneaware.Zone: true, zoneaware.Off: false} {
		config, _ := subsetsOf(t, Options{Near: scope, Subsets: [][]string{{"version"}}})
		if config.GetLocalityWeightAware() != follow || config.GetScaleLocalityWeight() != follow {
			t.Errorf("with near %s, the subset config is %v, want locality weights only with a preference",
				scope, config)
		}
	}
}

func TestServiceWithAReservedNameGetsNeitherClusterNorRoute(t *testing.T) {
	table, err := New(Options{Reserved: []string{"otel"}}).Next(routed(rule("otel", "otel"), rule("shop", "shop"), rule("shop.example", "otel", "shop")))
	if err == nil || !strings.Contains(err.Error(), "reserved") {
		t.Errorf("the error is %v, want it to mention the reserved name", err)
	}
	for _, table := range []*Table{table, table.Filter(func(service string) bool { return service != "shop" })} {
		for _, name := range append(names(table.Clusters), hosts(t, table)...) {
			if strings.Contains(name, "otel") {
				t.Errorf("the table contains %s, want nothing with the reserved name", name)
			}
		}
	}
	equal(t, "clusters by name", names(table.NamedClusters([]string{"otel", "shop"}, nil, Set{})), "shop")
}

func TestInitialFetchTimeoutGrowsWithTheNumberOfServices(t *testing.T) {
	table := New(Options{})
	for _, tt := range []struct {
		services int
		want     time.Duration
	}{{1, time.Second}, {100, time.Second}, {101, 4 * time.Second}, {1000, 16 * time.Second}, {1600, 16 * time.Second}, {5000, 64 * time.Second}, {100, 4 * time.Second}, {51, 4 * time.Second}, {50, time.Second}, {100, time.Second}} {
		var all []string
		for i := range tt.services {
			all = append(all, fmt.Sprintf("service-%d", i))
		}
		table = nextTable(t, table, all...)
		for _, r := range table.Clusters.Resources {
			if got := read(t, r, new(clusterv3.Cluster)).GetEdsClusterConfig().GetEdsConfig().GetInitialFetchTimeout().AsDuration(); got != tt.want {
				t.Fatalf("with %d services Envoy waits for %s, want %s", tt.services, got, tt.want)
			}
		}
	}
}

// An Envoy may request a cluster before gossip has settled. If the cluster changed afterwards, it would have to wait
// for its endpoints again.
func TestClusterOfAnUnknownServiceKeepsItsVersionWhenTheServiceAppears(t *testing.T) {
	table := New(Options{})
	early := table.NamedClusters([]string{"web"}, nil, Set{})
	if late := nextTable(t, table, "web").NamedClusters([]string{"web"}, nil, early); late.Version != early.Version {
		t.Errorf("the cluster's version is %s, want %s as before", late.Version, early.Version)
	}
}

func TestClustersForGRPCClientsOmitEnvoySpecificSettings(t *testing.T) {
	set := APIClusters([]string{"a", "a/b", "unknown"}, Set{})
	equal(t, "clusters", names(set), "a", "unknown")
	if c := read(t, set.Resources[0], new(clusterv3.Cluster)); c.GetLbPolicy() != clusterv3.Cluster_ROUND_ROBIN || c.GetLbSubsetConfig() != nil ||
		c.GetTypedExtensionProtocolOptions() != nil || c.GetUpstreamConnectionOptions() != nil {
		t.Errorf("the cluster is %v, want ROUND_ROBIN without subset, protocol or connection options", c)
	}
	if again := APIClusters([]string{"a"}, set); again.Resources[0] != set.Resources[0] {
		t.Error("an unchanged cluster was rebuilt, want it reused")
	}
}
