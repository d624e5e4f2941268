package upgrade

import (
	"testing"

	"github.com/rollcall-fleet/rollcall/e2e/harness"
	"github.com/rollcall-fleet/rollcall/e2e/harness/mixed"
)

// To release 0.7.0, the record that finishes a ramp says that the ramp continues at its last step.
func TestReleaseServerOfAnEarlierReleaseKeepsAFinishedRampAtItsLastStep(t *testing.T) {
	harness.Parallel(t)
	f := mixed.New(t, harness.Binary)
	f.StartServer(1, harness.Release(t, "0.7.0"))
	f.AddUpstream("--tag", "version=2")
	f.AwaitServed(f.Service, 1)
	f.AwaitCommandAt(1, 0, "split "+f.Service+" version=2 --ramp 5%/1h,100% --overflow")
	path := "/edsservice/" + f.Service
	f.Eventually("the ramp is replicated", harness.Responds(f.APIs[0], path, `"state":"running"`))

	// This writes the same record as a server that has seen the group alone for ten minutes.
	f.Rollcall("ramp", "go", f.Service, "--actor", "rollcall", "--reason", "its group has replaced all other endpoints")
	f.AwaitCommandAt(0, 0, "overrides", "(finished)")
	f.Eventually("0.7.0 is at the last step", harness.Responds(f.APIs[1], path, `"state":"done"`))
	f.AwaitVerdictAt("all is well", 0, 1)
}
