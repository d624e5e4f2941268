package e2e

import (
	"syscall"
	"testing"
)

func TestDeadServerStaysAProblemAcrossRestartsUntilItIsDismissed(t *testing.T) {
	t.Parallel()
	p := newServerPair(t)
	drained, _ := p.upstream(), p.upstream()
	p.namedEnvoyAt(0, "edge-1")
	problem := "EDS server " + p.at[1].Gossip + " does not respond"
	p.eds[1].Kill()
	p.awaitVerdictAt(problem, 0)

	p.restart(0, syscall.SIGTERM)
	p.awaitVerdictAt(problem, 0)
	p.awaitCommandAt(0, 0, p.drainCommand(drained), "acknowledged by every connected Envoy")
	p.awaitCommandAt(0, 0, "dismiss silent "+p.at[1].Gossip, "dismissed: EDS server")
	p.awaitVerdictAt("all is well", 0)

	p.restart(0, syscall.SIGKILL)
	p.awaitVerdictAt("all is well", 0)
}
