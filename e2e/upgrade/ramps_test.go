package upgrade

import (
	"context"
	"errors"
	"strings"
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

// A 0.9.0 server neither says which services its Envoys report, nor knows the note. It must still pass the note on, and
// its Envoy's requests must end it.
func TestReleaseNoteAboutAnUntestedRampWorksBesideAnEarlierServer(t *testing.T) {
	harness.Parallel(t)
	f := mixed.New(t, harness.Binary)
	f.StartServer(1, harness.Release(t, "0.9.0"))
	f.AddUpstream("--tag", "version=1")
	canary := f.AddUpstream("--tag", "version=2")
	f.AwaitServed(f.Service, 2)
	f.AddEnvoyAt(0)
	atEarlier, _ := f.AddEnvoyAt(1)
	f.Rollcall("split", f.Service, "version=2", "--ramp", "5%/1s,100%")
	for i := range f.Servers {
		f.AwaitCommandAt(i, 0, "status", "all is well", "Envoys have reported no request to version=2")
	}

	f.AwaitCanaryShare(1, "at the last step", 100)
	atEarlier.AssertShare(1, 100, 0, canary)
	f.Eventually("the note is gone", harness.Paced(func(context.Context) error {
		if output := f.AwaitCommandAt(0, 0, "status"); strings.Contains(output, "no request to") {
			return errors.New(output)
		}
		return nil
	}))
}
