package routing

import (
	"testing"

	clusterv3 "github.com/envoyproxy/go-control-plane/envoy/config/cluster/v3"

	"github.com/rollcall-fleet/rollcall/eds/internal/override/zoneaware"
)

func TestClustersThatPreferNearbyEndpointsEjectUnreachableOnes(t *testing.T) {
	for scope, want := range map[zoneaware.Scope]bool{zoneaware.Zone: true, zoneaware.Region: true, zoneaware.Off: false} {
		table := after(t, New(Options{Near: scope}), "web")
		detection := read(t, table.Clusters.Resources[0], new(clusterv3.Cluster)).GetOutlierDetection()
		if got := detection.GetSplitExternalLocalOriginErrors(); got != want {
			t.Errorf("with near %s, the outlier detection is %v", scope, detection)
		}
	}
}
