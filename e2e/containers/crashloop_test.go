package containers

import (
	"strconv"
	"testing"

	"github.com/rollcall-fleet/rollcall/e2e/harness"
	"github.com/rollcall-fleet/rollcall/e2e/harness/mixed"
	"github.com/rollcall-fleet/rollcall/e2e/harness/must"
)

func TestReleaseCrashLoopsAndMistakesOfContainersAreReportedByServersOfTwoVersions(t *testing.T) {
	harness.Parallel(t)
	mixed.InBothOrders(t, func(t *testing.T, first, second string) {
		f := mixed.New(t, first)
		agent := f.StartAgent(second)
		refused, mistyped := f.AddUnregisteredApp(), f.AddUnregisteredApp()
		agent.Engine.AddCrashLoop("cart", "broken")
		agent.Engine.Add(f.Service, refused, "rollcall.weight", "heavy")
		agent.Engine.Add(f.Service, mistyped, "rollcall.hold", "30")
		awaitFindingsAt := func(server int) {
			t.Helper()
			harness.AwaitFinding(t, f.APIs[server], "crash_loop", agent.Name+"/broken", true)
			harness.AwaitFinding(t, f.APIs[server], "container", agent.Name+"/app-"+strconv.Itoa(refused.Port), true)
			harness.AwaitFinding(t, f.APIs[server], "label", agent.Name+"/app-"+strconv.Itoa(mistyped.Port), true)
		}
		awaitFindingsAt(0)

		f.StartServer(1, second)
		must.NoError(t, f.Servers[0].Stop(harness.Context(t)))
		awaitFindingsAt(1)
	})
}
