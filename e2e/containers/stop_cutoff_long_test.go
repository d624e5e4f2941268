package containers

import (
	"strings"
	"testing"

	"github.com/rollcall-fleet/rollcall/e2e/harness"
	"github.com/rollcall-fleet/rollcall/e2e/harness/engines"
	"github.com/rollcall-fleet/rollcall/e2e/harness/must"
)

func TestReleaseStopWarnsOfAnEnvoyThatIsCutOffFromTheNetwork(t *testing.T) {
	harness.Parallel(t)
	s := newShops(t, "")
	stopped, stays := s.machines[0].Run(engines.RunCommand), s.machines[1].Run(engines.RunCommand)
	s.awaitContainers(stopped, stays)
	const proxy = "10.0.0.9"
	must.NoError(t, s.Network.Cut(t.Context(), s.Index[proxy], true))
	for _, server := range s.servers {
		harness.AwaitLog(t, server, "client stopped responding and has not reconnected")
	}
	// sh fails the test unless the exit code is 0.
	if out := stopped.Sh("rollcall stop --drain-timeout 40s " + stopped.ID); !strings.Contains(out, "warning: requests may still arrive: Envoy on ") {
		t.Errorf("rollcall stop prints:\n%s", out)
	}
	must.NoError(t, s.Network.Cut(t.Context(), s.Index[proxy], false))
	s.awaitContainers(stays)
	for _, server := range s.servers {
		harness.AwaitLog(t, server, "client that was cut off has reconnected")
	}
}
