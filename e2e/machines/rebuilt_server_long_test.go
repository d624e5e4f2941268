package machines

import (
	"context"
	"os"
	"testing"
	"time"

	"github.com/rollcall-fleet/rollcall/e2e/harness"
	"github.com/rollcall-fleet/rollcall/e2e/harness/lan"
	"github.com/rollcall-fleet/rollcall/e2e/harness/must"
	"github.com/rollcall-fleet/rollcall/internal/localfleet"
)

func TestReleaseRebuiltServerReportsTheOriginalFleet(t *testing.T) {
	harness.Parallel(t)
	const first, web = "10.0.0.5", "10.0.0.7"
	j := lan.New(t, first, web)
	server := j.StartFirstServer(first, "rollcall eds --ip "+first)
	j.Script(web, j.Script(first, "rollcall invite"))
	j.StartOn(web, "rollcall upstream -p 8081")
	j.AwaitOutput(first, "rollcall hosts myservice", web)
	server.Kill()
	must.NoError(t, os.RemoveAll(j.JoinedDir(first)))
	j.StartOn(first, "rollcall eds --ip "+first+" --data-dir "+t.TempDir())
	must.NoError(t, localfleet.Eventually(harness.ContextFor(t, 5*harness.Timeout), func(ctx context.Context) error {
		time.Sleep(time.Second) // The server needs 20 s of evidence, and each attempt starts a process.
		_, err := j.TryScript(ctx, first, `rollcall status | grep "another fleet's gossip from `+web+`"`)
		return err
	}))
}
