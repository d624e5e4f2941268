package upgrade

import (
	"testing"

	"github.com/rollcall-fleet/rollcall/e2e/harness"
	"github.com/rollcall-fleet/rollcall/e2e/harness/engines"
	"github.com/rollcall-fleet/rollcall/e2e/harness/lan"
	"github.com/rollcall-fleet/rollcall/e2e/harness/must"
)

// When a machine answers again without its agent, the current server sends the query "healthy_for", which the previous
// release does not know. Its empty reply must be treated as a denial. Otherwise the registration would never be
// removed, and the previous release would go on serving whatever has the port now.
func TestReleasePreviousReleaseCannotVouchForAMachineThatWasUnreachable(t *testing.T) {
	harness.Parallel(t)
	const previous, current, machine = "10.0.0.5", "10.0.0.6", "10.0.0.7"
	release := harness.Release(t, "0.2.0")
	m := lan.New(t, previous, current, machine)
	old := m.StartOn(previous, release+" eds --insecure --gossip 10.0.0.5:7946")
	eds := m.StartOn(current, "rollcall eds --insecure --gossip 10.0.0.6:7946 --join 10.0.0.5")
	host := engines.StartPodman(m, machine)[0]
	agent := host.Start("rollcall agent --insecure --join 10.0.0.5 --name web-1")
	host.Run(engines.RunCommand)
	awaitServed := func(served bool) {
		t.Helper()
		must.NoError(t, old.Await(harness.Context(t), harness.HasServed(m.API(previous), "shop", served)))
		must.NoError(t, eds.Await(harness.Context(t), harness.HasServed(m.API(current), "shop", served)))
	}
	awaitServed(true)

	agent.Kill()
	harness.AwaitFinding(t, m.API(current), "late", "web-1", true)
	must.NoError(t, m.Network.Cut(t.Context(), m.Index[machine], true))
	harness.AwaitLog(t, eds, "machine is unreachable and has no connected agent")
	must.NoError(t, m.Network.Cut(t.Context(), m.Index[machine], false))
	harness.AwaitLog(t, eds, "machine answers again without its agent; its endpoints stay out of service")
	must.NoError(t, old.Await(harness.Context(t), harness.Responds(m.API(previous), "/edsservice/shop", `"state":"dead"`)))
	awaitServed(false)
}
