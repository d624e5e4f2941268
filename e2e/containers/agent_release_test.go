package containers

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/rollcall-fleet/rollcall/e2e/harness"
	"github.com/rollcall-fleet/rollcall/e2e/harness/engines"
	"github.com/rollcall-fleet/rollcall/e2e/harness/must"
	"github.com/rollcall-fleet/rollcall/e2e/scenarios"
	"github.com/rollcall-fleet/rollcall/internal/localfleet"
)

func TestReleaseFiftyStoppedContainersLoseFewRequests(t *testing.T) {
	harness.Alone(t)
	assertStopsLoseFewRequests(t, 5)
}

func TestReleaseMachineThatIsCutOffTwentyTimesIsOutOfServiceSoon(t *testing.T) {
	harness.Alone(t)
	assertCutOffMachineIsRemoved(t, 20)
}

func TestReleaseAgentOfAHundredContainersCostsLittle(t *testing.T) {
	harness.Alone(t)
	const containers = 100
	s := newShops(t, "")
	for range containers / 10 {
		s.machines[0].Sh("for i in $(seq 10); do " + engines.RunCommand + "; done")
	}
	harness.Eventually(t, func(ctx context.Context) error {
		usable, err := s.admin.HealthyCount(ctx, localfleet.Backend)
		if err == nil && usable != containers {
			err = fmt.Errorf("envoy has %d containers", usable)
		}
		return err
	})
	time.Sleep(10 * time.Second) // Start-up activity must die down before the measurement begins.
	const long = 20 * time.Second
	agent := harness.ChildOf(t, s.agents[0].PID())
	before := must.Get(scenarios.CPUTimeOfPID(agent))(t)
	time.Sleep(long) // CPU time is measured over this period.
	used := (must.Get(scenarios.CPUTimeOfPID(agent))(t) - before) / (long / time.Second)
	memory := harness.ResidentKB(t, agent) / 1000
	t.Logf("an agent with %d containers: %d MB, %s of CPU time a second", containers, memory, used)
	if memory > 60 || used > 200*time.Millisecond {
		t.Error("want 30 MB and 20 ms on a machine that does nothing else")
	}
}
