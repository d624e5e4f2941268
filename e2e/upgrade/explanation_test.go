package upgrade

import (
	"testing"

	"github.com/rollcall-fleet/rollcall/e2e/harness"
	"github.com/rollcall-fleet/rollcall/e2e/harness/mixed"
	"github.com/rollcall-fleet/rollcall/e2e/harness/must"
)

// Release 0.6.0 explains an outage in its own findings, and ignores the clauses that a newer server sends alongside them.
func TestReleaseOutageIsReportedWhicheverReleaseHasTheEnvoy(t *testing.T) {
	harness.Parallel(t)
	for withEnvoy, name := range []string{"the current build", "0.6.0"} {
		t.Run(name, func(t *testing.T) {
			harness.Parallel(t)
			f := mixed.New(t, harness.Binary)
			f.StartServer(1, harness.Release(t, "0.6.0"))
			app := f.JoinByGossip(harness.Binary)
			proxy, _ := f.AddEnvoyAt(withEnvoy)
			f.Envoys = append(f.Envoys, proxy)
			f.AwaitAllServe(app)

			must.NoError(t, app.Stop(harness.Context(t)))
			f.AwaitCommandAt(0, 5, "status", "Envoys ask for it", "the last endpoint, ", "rollcall retire "+f.Service)
			f.AwaitCommandAt(1, 5, "status", "Envoys ask for it")
			f.AwaitCommandAt(0, 0, "retire "+f.Service)
			f.AwaitVerdictAt("all is well", 0, 1)
		})
	}
}
