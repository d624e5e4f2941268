package machines

import (
	"regexp"
	"testing"

	"github.com/rollcall-fleet/rollcall/e2e/harness"
	"github.com/rollcall-fleet/rollcall/e2e/harness/lan"
	"github.com/rollcall-fleet/rollcall/internal/testutil/prereq"
)

func TestRebuiltMachineIsToldApartAndItsPredecessorRetired(t *testing.T) {
	harness.Parallel(t)
	prereq.Program(t, "curl", "curl")
	const first, old, rebuilt = "10.0.0.5", "10.0.0.6", "10.0.0.7"
	m := lan.New(t, first, old, rebuilt)
	m.StartFirstServer(first, "rollcall eds --ip "+first)
	m.Admit(harness.Binary, old, first, "web-1", "--uses 1000 --for 30d")
	app := m.StartOn(old, "rollcall upstream -p 8081")
	awaitServed(m, first, "myservice", old+":8081")
	m.Script(first, "rollcall drain --machine web-1 --yes")
	app.Kill()
	m.AwaitOutput(first, "rollcall hosts myservice -o json", `"dead"`)
	m.Admit(harness.Binary, rebuilt, first, "web-1", "")
	m.StartOn(rebuilt, "rollcall upstream -p 8081")
	awaitServed(m, first, "myservice", rebuilt+":8081")

	m.RequireResult(first, "rollcall drain --machine web-1 --wait --yes", "use --machine web-1-", "exit code 3")
	m.Script(first, "rollcall undrain --machine web-1")

	m.Script(first, "rollcall drain --ahead --yes "+old)
	out := m.RequireResult(first, "rollcall machines revoke web-1 --wait 0s", "is cancelled, because", "stays drained")
	m.Script(first, regexp.MustCompile(`rollcall undo \w+`).FindString(out))
	awaitWithout(m, first, "rollcall overrides", old)
}

func TestMachineKeepsAStoppedServerUntilItLeaves(t *testing.T) {
	harness.Parallel(t)
	const first, second, third, edge = "10.0.0.5", "10.0.0.6", "10.0.0.7", "10.0.0.8"
	const renewAndList = "rollcall join >/dev/null; cat $ROLLCALL_JOINED/envoy-*.json"
	m := lan.New(t, first, second, third, edge)
	m.StartFirstServer(first, "rollcall eds --ip "+first)
	m.AddServer(harness.Binary, second, first, "second", "")
	away := m.AddServer(harness.Binary, third, first, "third", "")
	m.Admit(harness.Binary, edge, first, "edge", "--role envoy")
	m.AwaitOutput(edge, renewAndList, second)
	m.AwaitOutput(edge, renewAndList, third)

	m.StopServer(away)
	m.AwaitOutput(first, "rollcall members", "left")
	m.AssertOutput(edge, renewAndList, third)

	// The command does not wait long for a server, so the copy allows another attempt.
	m.Script(third, "cp -a $ROLLCALL_JOINED saved")
	awaitWithout(m, third, "cp -a saved/. $ROLLCALL_JOINED; rollcall leave 2>&1", "no EDS server could be told")
	awaitWithout(m, edge, renewAndList, third)
}
