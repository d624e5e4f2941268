package containers

import (
	"strconv"
	"testing"

	"github.com/rollcall-fleet/rollcall/e2e/harness"
	"github.com/rollcall-fleet/rollcall/e2e/harness/mixed"
	"github.com/rollcall-fleet/rollcall/e2e/harness/must"
)

func TestReleaseOlderServerIgnoresAContainersCrashLoopAndANewOneReportsIt(t *testing.T) {
	harness.Parallel(t)
	f := mixed.New(t, harness.Release(t, "0.5.0"))
	agent := f.StartAgent(harness.Binary)
	machine := agent.Name + "/"
	agent.Engine.AddCrashLoop(f.Service, "broken")
	// This container's refusal travels in the same report as the loop.
	app := f.AddUnregisteredApp()
	agent.Engine.Add(f.Service, app, "rollcall.weight", "heavy")
	harness.AwaitFinding(t, f.APIs[0], "container", machine+"app-"+strconv.Itoa(app.Port), true)

	f.StartServer(1, harness.Binary)
	must.NoError(t, f.Servers[0].Stop(harness.Context(t)))
	harness.AwaitFinding(t, f.APIs[1], "crash_loop", machine+"broken", true)
}
