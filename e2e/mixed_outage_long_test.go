//go:build long

package e2e

import (
	"testing"
)

// When a machine answers again without its agent, the current server sends the query "healthy_for", which the previous
// release does not know. Its empty reply must be treated as a denial. Otherwise the registration would never be
// removed, and the previous release would go on serving whatever has the port now.
func TestLongPreviousReleaseCannotVouchForAMachineThatWasUnreachable(t *testing.T) {
	t.Parallel()
	const previous, current, machine = "10.0.0.5", "10.0.0.6", "10.0.0.7"
	release := mustFunc(previousRelease())(t)
	m := newReadmeHosts(t, previous, current, machine)
	old := m.startOn(previous, release+" eds --insecure --gossip 10.0.0.5:7946")
	eds := m.startOn(current, "rollcall eds --insecure --gossip 10.0.0.6:7946 --join 10.0.0.5")
	host := m.engines(machine)[0]
	agent := host.typeCommand("rollcall agent --insecure --join 10.0.0.5 --name web-1")
	host.runs(containerLine)
	awaitServed := func(served bool) {
		t.Helper()
		must(t, 0, old.Await(testContext(t, waitTimeout), hasServed(m.api(previous), "shop", served)))
		must(t, 0, eds.Await(testContext(t, waitTimeout), hasServed(m.api(current), "shop", served)))
	}
	awaitServed(true)

	agent.Kill()
	awaitFinding(t, m.api(current), "late", "web-1", true)
	must(t, 0, m.network.Cut(t.Context(), m.index[machine], true))
	awaitLog(t, eds, "machine is unreachable and has no connected agent")
	must(t, 0, m.network.Cut(t.Context(), m.index[machine], false))
	awaitLog(t, eds, "machine answers again without its agent; its endpoints stay out of service")
	must(t, 0, old.Await(testContext(t, waitTimeout), responds(m.api(previous), "/edsservice/shop", `"state":"dead"`)))
	awaitServed(false)
}
