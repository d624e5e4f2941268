package failure

import (
	"testing"
	"time"

	"github.com/rollcall-fleet/rollcall/e2e/harness"
	"github.com/rollcall-fleet/rollcall/e2e/harness/must"
	"github.com/rollcall-fleet/rollcall/e2e/scenarios"
)

// One EDS server cannot reach 4 of 10 hosts, which all other members reach. It gets neither probe
// answers nor gossip from them, and keeps them in service because other members report that they
// are alive.
func TestEndpointsThatOthersReachStayInService(t *testing.T) {
	harness.Parallel(t)
	m := harness.NewFaultMachines(t, scenarios.Options{}, 10)
	apart := []int{1, 2, 3, 4}
	ctx := harness.ContextFor(t, 3*harness.Timeout)
	must.NoError(t, m.Net.Partition(ctx, 0, apart...))
	harness.AssertKeepsEndpoints(t, m, 15*time.Second)
	must.NoError(t, m.AwaitGuarded(ctx, len(apart)))
	harness.AwaitLog(t, m.EDS, "endpoints fail or time out, but their processes are alive")
	for _, host := range apart {
		must.NoError(t, m.Kill(host))
	}
	took, err := m.AwaitEndpointCount(ctx, 10-len(apart))
	t.Logf("out %s after they died", must.Get(took, err)(t))
	if took > 10*time.Second {
		t.Errorf("endpoints that died behind the broken link are out after %s", took)
	}
}
