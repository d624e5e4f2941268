package status

import (
	"syscall"
	"testing"

	"github.com/rollcall-fleet/rollcall/e2e/harness"
)

func TestDeadServerStaysAProblemAcrossRestartsUntilItIsDismissed(t *testing.T) {
	harness.Parallel(t)
	p := harness.NewPair(t)
	drained, _ := p.AddUpstream(), p.AddUpstream()
	p.AddNamedEnvoyAt(0, "edge-1")
	problem := "EDS server " + p.At[1].Gossip + " does not respond"
	p.Servers[1].Kill()
	p.AwaitVerdictAt(problem, 0)

	p.Restart(0, syscall.SIGTERM)
	p.AwaitVerdictAt(problem, 0)
	p.AwaitCommandAt(0, 0, p.DrainCommand(drained), "acknowledged by every connected Envoy")
	p.AwaitCommandAt(0, 0, "dismiss silent "+p.At[1].Gossip, "dismissed: EDS server")
	p.AwaitVerdictAt("all is well", 0)

	p.Restart(0, syscall.SIGKILL)
	p.AwaitVerdictAt("all is well", 0)
}
