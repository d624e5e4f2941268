package e2e

import (
	"testing"
	"time"
)

// One EDS server cannot reach 4 of 10 hosts, which all other members reach. It gets neither probe
// answers nor gossip from them, and keeps them in service because other members report that they
// are alive.
func TestEndpointsThatOthersReachStayInService(t *testing.T) {
	m := machines(t, 10)
	apart := []int{1, 2, 3, 4}
	ctx := testContext(t, 3*waitTimeout)
	must(t, 0, m.Net.Partition(ctx, 0, apart...))
	assertKeepsEndpoints(t, m, 15*time.Second)
	must(t, 0, m.AwaitGuarded(ctx, len(apart)))
	awaitLog(t, m.EDS, "endpoints fail, but their processes are alive")
	for _, host := range apart {
		must(t, 0, m.Kill(host))
	}
	took, err := m.AwaitEndpointCount(ctx, 10-len(apart))
	t.Logf("out %s after they died", must(t, took, err))
	if took > 10*time.Second {
		t.Errorf("endpoints that died behind the broken link are out after %s", took)
	}
}
