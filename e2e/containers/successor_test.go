package containers

import (
	"strings"
	"syscall"
	"testing"

	"github.com/rollcall-fleet/rollcall/e2e/harness"
	"github.com/rollcall-fleet/rollcall/e2e/harness/engines"
	"github.com/rollcall-fleet/rollcall/e2e/harness/must"
	"github.com/rollcall-fleet/rollcall/e2e/scenarios"
	"github.com/rollcall-fleet/rollcall/internal/localfleet"
)

// A labelled container is registered by its agent, and here by `rollcall register` too.
func TestContainerIsASuccessorOnlyToAnEarlierRegistrar(t *testing.T) {
	harness.Parallel(t)
	s := newShops(t, "--no-retries")
	machine := s.machines[0]
	register := func(address, drainTimeout string) *localfleet.Process {
		return machine.Start("rollcall register --service shop --health tcp --join 10.0.0.5 --gossip-key-file gossip.key " +
			"--address " + address + " --drain-timeout " + drainTimeout)
	}
	stop := func(registrar *localfleet.Process) (log string) {
		// The process that was started is nsenter, which passes no signal on.
		must.NoError(t, syscall.Kill(harness.ChildOf(t, registrar.PID()), syscall.SIGTERM))
		return harness.AwaitExit(t, registrar, 0)
	}

	// The agent starts late, so that the first registrar is the earliest claim to the container's address.
	s.agents[0].Kill()
	c := machine.Run(engines.RunCommand)
	earlier := register(c.Address, "1h")
	harness.AwaitLog(t, earlier, "endpoint in service")
	machine.Start(engines.AgentCommand)
	for _, server := range []string{"10.0.0.5", "10.0.0.6"} {
		harness.Eventually(t, harness.Responds(s.API(server), "/edsservice/shop", `"registered":{`))
	}
	s.awaitContainers(c)
	loads := scenarios.Loads{localfleet.StartLoad(harness.ContextFor(t, 3*harness.Timeout), s.client, 50)}
	harness.AssertContains(t, stop(earlier), "msg=drained")

	later := register(c.Address, "10s")
	harness.AwaitLog(t, later, "endpoint in service")
	log := stop(later)
	harness.AssertContains(t, log, "drain incomplete", "registration that keeps this address in service")
	if strings.Contains(log, "msg=drained") {
		t.Errorf("the container's earlier registration has confirmed the drain:\n%s", log)
	}

	// The registrars that have left do not hold up the container's own drain.
	other := machine.Run(engines.RunCommand)
	s.awaitContainers(c, other)
	if out := machine.Sh("rollcall stop " + c.ID); strings.Contains(out, "warning") {
		t.Errorf("rollcall stop warns:\n%s", out)
	}
	s.awaitContainers(other)
	harness.AssertNoneLost(t, loads)
}
