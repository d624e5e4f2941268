package routing

import (
	"testing"

	clusterv3 "github.com/envoyproxy/go-control-plane/envoy/config/cluster/v3"

	"github.com/rollcall-fleet/rollcall/eds/internal/override"
	"github.com/rollcall-fleet/rollcall/eds/internal/override/zoneaware"
)

// The adaptive policy does not enable outlier detection, whatever the zone preference is.
func TestOutlierDetectionIsEnabledWhenTheBalancingPolicyIsFullScan(t *testing.T) {
	for _, scope := range []zoneaware.Scope{zoneaware.Zone, zoneaware.Region, zoneaware.Off} {
		for policy, want := range map[string]bool{override.PolicyFullScan: true, override.PolicyAdaptive: false} {
			table := nextTable(t, New(Options{Near: scope, Policy: policy}), "web")
			detection := read(t, table.Clusters.Resources[0], new(clusterv3.Cluster)).GetOutlierDetection()
			if got := detection != nil; got != want {
				t.Errorf("with near %s and %s, the outlier detection is %v, want it only for a full scan",
					scope, policy, detection)
			}
		}
	}
}
