package routing

import (
	"testing"

	clusterv3 "github.com/envoyproxy/go-control-plane/envoy/config/cluster/v3"
)

func TestOnlyRoutesWithALoginLeadToALoginCluster(t *testing.T) {
	split := rule("wiki.example", "canary", "wiki")
	split.Settings.ForwardAuth, split.Sticky = "gate/check", []string{"wiki"}
	// The registry never produces the first rule, which lacks its service's login.
	snap := routed(rule("open.example", "wiki"), split)
	snap.Services[1].ForwardAuth = "gate/check"
	table, err := new(Table).Next(snap)
	if err != nil {
		t.Fatal(err)
	}
	equal(t, "clusters", names(table.Clusters), "canary", "wiki/login")
	equal(t, "routes", hosts(t, table),
		"open.example -> wiki", "wiki.example -> wiki/login", "wiki.example -> canary", "wiki.example -> canary=1 wiki/login=1")
	if name := read(t, table.Clusters.Resources[1], new(clusterv3.Cluster)).GetAltStatName(); name != "wiki" {
		t.Errorf("the name in statistics is %q, want that of the service", name)
	}
}
