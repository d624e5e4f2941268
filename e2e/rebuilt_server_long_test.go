//go:build long

package e2e

import (
	"context"
	"os"
	"testing"
	"time"

	"github.com/rollcall-fleet/rollcall/internal/localfleet"
)

func TestLongRebuiltServerReportsTheOriginalFleet(t *testing.T) {
	t.Parallel()
	const first, web = "10.0.0.5", "10.0.0.7"
	j := joinHosts{newReadmeHosts(t, first, web)}
	server := j.startFirstServer(first, "rollcall eds --ip "+first)
	j.script(web, j.script(first, "rollcall invite"))
	j.startOn(web, "rollcall upstream -p 8081")
	j.awaitOutput(first, "rollcall hosts myservice", web)
	server.Kill()
	must(t, 0, os.RemoveAll(j.folder(first)))
	j.startOn(first, "rollcall eds --ip "+first+" --data-dir "+t.TempDir())
	must(t, 0, localfleet.Eventually(testContext(t, 5*waitTimeout), func(ctx context.Context) error {
		time.Sleep(time.Second) // The server needs 20 s of evidence, and each attempt starts a process.
		_, err := j.tryScript(ctx, first, `rollcall status | grep "another fleet's gossip from `+web+`"`)
		return err
	}))
}
