package containers

import (
	"fmt"
	"testing"

	"github.com/rollcall-fleet/rollcall/e2e/harness"
	"github.com/rollcall-fleet/rollcall/e2e/harness/docs"
	"github.com/rollcall-fleet/rollcall/e2e/harness/engines"
	"github.com/rollcall-fleet/rollcall/e2e/harness/must"
	"github.com/rollcall-fleet/rollcall/e2e/harness/testfleet"
	"github.com/rollcall-fleet/rollcall/internal/localfleet"
)

func TestReleaseReplaceKeepsTheOldContainerWhileTheOnlyEnvoyIsCutOff(t *testing.T) {
	harness.Parallel(t)
	const (
		proxy   = "10.0.0.9"
		replace = "rollcall replace shop --settle 1s --start-timeout %s -- " + engines.RunCommand
	)
	s := newShops(t, "")
	machine := s.machines[0]
	old := machine.Run(engines.RunCommand)
	s.awaitContainers(old)
	must.NoError(t, s.Network.Cut(t.Context(), s.Index[proxy], true))
	for _, server := range s.servers {
		harness.AwaitLog(t, server, "client stopped responding and has not reconnected")
	}

	output := harness.AwaitExit(t, machine.Start(fmt.Sprintf(replace, "10s")), 1)
	harness.AssertContains(t, output, "is not in service after 10s", "is cut off", "rollcall dismiss cut_off", "still running")
	s.awaitServerHas("10.0.0.5", old)

	// With another Envoy that gets the new container, the missing one is only worth a warning.
	s.StartOn("10.0.0.8", s.ManualCommand(docs.OwnKeysSection, "rollcall envoy run --eds")+" --service shop --node-id second")
	must.NoError(t, localfleet.Eventually(harness.Context(t),
		testfleet.NewAdminVia(localfleet.DefaultAddresses().Admin, s.Dialer("10.0.0.8")).Ready))
	output = harness.AwaitExit(t, machine.Start(fmt.Sprintf(replace, "1m")), 0)
	harness.AssertContains(t, output, "is in service on 1 client", "warning: requests may still arrive", "is cut off")
}
