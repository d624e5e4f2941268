//go:build long

package e2e

import (
	"fmt"
	"testing"

	"github.com/rollcall-fleet/rollcall/internal/localfleet"
)

func TestLongReplaceKeepsTheOldContainerWhileTheOnlyEnvoyIsCutOff(t *testing.T) {
	t.Parallel()
	const (
		proxy   = "10.0.0.9"
		replace = "rollcall replace shop --settle 1s --start-timeout %s -- " + containerLine
	)
	s := newShops(t, "")
	machine := s.machines[0]
	old := machine.runs(containerLine)
	s.awaitContainers(old)
	must(t, 0, s.network.Cut(t.Context(), s.index[proxy], true))
	for _, server := range s.servers {
		awaitLog(t, server, "client stopped responding and has not reconnected")
	}

	output := awaitExit(t, machine.typeCommand(fmt.Sprintf(replace, "10s")), 1)
	assertMentions(t, output, "is not in service after 10s", "is cut off", "rollcall dismiss cut_off", "still running")
	s.awaitServerHas("10.0.0.5", old)

	// With another Envoy that gets the new container, the missing one is only worth a warning.
	s.startOn("10.0.0.8", s.line("rollcall envoy run --eds")+" --service shop --node-id second")
	must(t, 0, localfleet.Eventually(testContext(t, waitTimeout),
		localfleet.NewAdminVia(localfleet.DefaultAddresses().Admin, s.network.Dialer(s.index["10.0.0.8"])).Ready))
	output = awaitExit(t, machine.typeCommand(fmt.Sprintf(replace, "1m")), 0)
	assertMentions(t, output, "is in service on 1 client", "warning: requests may still arrive", "is cut off")
}
