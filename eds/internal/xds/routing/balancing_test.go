package routing

import (
	"testing"

	clusterv3 "github.com/envoyproxy/go-control-plane/envoy/config/cluster/v3"

	"github.com/rollcall-fleet/rollcall/eds/internal/override"
)

func TestDefaultBalancingPolicyAppliesOnlyToServicesWithoutAPolicy(t *testing.T) {
	snap := snapshot("default", "least", "robin")
	snap.Services[1].Policy, snap.Services[2].Policy = override.PolicyLeastRequest, override.PolicyRoundRobin
	table, err := New(Options{Policy: override.PolicyAdaptive}).Next(snap)
	if err != nil {
		t.Fatal(err)
	}
	cluster := func(name string) *clusterv3.Cluster {
		return read(t, table.Clusters.Find(name), new(clusterv3.Cluster))
	}

	config := cluster("default").GetLeastRequestLbConfig()
	if cluster("default").GetLbPolicy() != clusterv3.Cluster_LEAST_REQUEST || config.GetChoiceCount().GetValue() != 3 ||
		config.GetActiveRequestBias() == nil || config.GetActiveRequestBias().GetDefaultValue() != 0 {
		t.Errorf("the default cluster is %v, want LEAST_REQUEST with 3 choices and a bias of 0", cluster("default"))
	}
	if c := cluster("least"); c.GetLbPolicy() != clusterv3.Cluster_LEAST_REQUEST || c.GetLbConfig() != nil {
		t.Errorf("least_request must keep Envoy's own settings, but the cluster is %v", c)
	}
	if c := cluster("robin"); c.GetLbPolicy() != clusterv3.Cluster_ROUND_ROBIN {
		t.Errorf("the cluster with round_robin is %v, want ROUND_ROBIN", c)
	}
}
