package upgrade

import (
	"context"
	"errors"
	"strings"
	"testing"

	"github.com/rollcall-fleet/rollcall/e2e/harness"
	"github.com/rollcall-fleet/rollcall/e2e/harness/mixed"
)

// Both servers show the note, and the requests of the older server's Envoy must end it.
func TestReleaseNoteAboutAnUntestedRampWorksWithServersOfTwoVersions(t *testing.T) {
	harness.Parallel(t)
	f := mixed.New(t, harness.Binary)
	f.StartServer(1, harness.LastRelease(t))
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
