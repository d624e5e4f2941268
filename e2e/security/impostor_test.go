package security

import (
	"testing"
	"time"

	"github.com/rollcall-fleet/rollcall/e2e/harness"
	"github.com/rollcall-fleet/rollcall/e2e/harness/must"
	"github.com/rollcall-fleet/rollcall/e2e/scenarios"
)

func TestMemberCannotRegisterAnotherHostsEndpoint(t *testing.T) {
	harness.Parallel(t)
	m := harness.NewFaultMachines(t, scenarios.Options{}, 3)
	must.NoError(t, m.StartImpostors(harness.Context(t), 3, 1))
	harness.AssertKeepsEndpoints(t, m, 2*time.Second)
	must.NoError(t, m.CheckEndpointCount(harness.Context(t), 3)) // and no other network
}
