package containers

import (
	"context"
	"fmt"
	"net/http"
	"path/filepath"
	"strings"
	"testing"

	"github.com/rollcall-fleet/rollcall/e2e/harness"
	"github.com/rollcall-fleet/rollcall/e2e/harness/docs"
	"github.com/rollcall-fleet/rollcall/e2e/harness/must"
	"github.com/rollcall-fleet/rollcall/internal/localfleet"
)

// Inside its container the library finds no fleet, but it answers the health check with an ID of its own.
func TestReleaseReadmeGoProgramInAContainerIsReplacedWithoutAFailedRequest(t *testing.T) {
	harness.Parallel(t)
	f := newContainerFleet(t, "docker")
	program := docs.BuildGoProgram(t, docs.Readme, "WithMachine")
	must.NoError(t, harness.WriteScript(filepath.Join(f.Home, "hello"), harness.ReadFile(t, program)))
	f.Sh(`for tag in 1 2; do tar -c hello | docker import -c "ENTRYPOINT [\"/hello\", \"-listen\", \":9001\"]" - my/hello:$tag; done`)
	const run = "docker run -d -p 9001 --label rollcall.service=shop --label rollcall.health=/healthz "
	failure := func(a localfleet.Answer) error {
		if a.Err != nil || a.Status != http.StatusOK || a.Body != "hello\n" {
			return fmt.Errorf("status %d, body %q, error %v", a.Status, a.Body, a.Err)
		}
		return nil
	}
	awaitHello := func() {
		harness.Eventually(t, func(ctx context.Context) error { return failure(f.client.Get(ctx)) })
	}
	f.Sh(run + "--name old my/hello:1")
	awaitHello()
	f.Sh("docker kill old")
	f.awaitEndpoints(0)
	f.Sh("docker start old")
	awaitHello()

	load := localfleet.StartLoad(harness.ContextFor(t, 5*harness.Timeout), f.client.WithPost(), 50)
	f.Sh("rollcall replace shop --settle 2s -- " + run + "my/hello:2")
	f.awaitImages("2", 0)
	sent := len(load.Answers())
	harness.Eventually(t, func(context.Context) error {
		if n := len(load.Answers()) - sent; n < 50 {
			return fmt.Errorf("only %d requests were answered since the replacement", n)
		}
		return nil
	})
	answers := load.Stop()
	for _, a := range answers {
		if err := failure(a); err != nil {
			t.Fatalf("one of %d requests failed: %v", len(answers), err)
		}
	}
	t.Logf("all %d requests succeeded", len(answers))
	if strings.Contains(f.server.Log(), "another process answers") {
		t.Errorf("the program was taken for another process:\n%s", f.server.Log())
	}
}
