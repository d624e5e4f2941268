//go:build long

package e2e

import (
	"strings"
	"testing"
)

func TestLongStopWarnsOfAnEnvoyThatIsCutOffFromTheNetwork(t *testing.T) {
	t.Parallel()
	s := newShops(t, "")
	stopped, stays := s.machines[0].runs(containerLine), s.machines[1].runs(containerLine)
	s.awaitContainers(stopped, stays)
	const proxy = "10.0.0.9"
	must(t, 0, s.network.Cut(t.Context(), s.index[proxy], true))
	for _, server := range s.servers {
		awaitLog(t, server, "client stopped responding and has not reconnected")
	}
	// sh fails the test unless the exit code is 0.
	if out := stopped.sh("rollcall stop --drain-timeout 40s " + stopped.id); !strings.Contains(out, "warning: requests may still arrive: Envoy envoy on ") {
		t.Errorf("rollcall stop prints:\n%s", out)
	}
	must(t, 0, s.network.Cut(t.Context(), s.index[proxy], false))
	s.awaitContainers(stays)
	for _, server := range s.servers {
		awaitLog(t, server, "client that was cut off has reconnected")
	}
}
