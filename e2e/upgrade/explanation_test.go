package upgrade

import (
	"testing"

	"github.com/rollcall-fleet/rollcall/e2e/harness"
	"github.com/rollcall-fleet/rollcall/e2e/harness/mixed"
	"github.com/rollcall-fleet/rollcall/e2e/harness/must"
)

func TestReleaseOutageIsExplainedWhicheverVersionHasTheEnvoy(t *testing.T) {
	harness.Parallel(t)
	mixed.InBothOrders(t, func(t *testing.T, first, second string) {
		f := mixed.New(t, first)
		f.StartServer(1, second)
		app := f.JoinByGossip(harness.Binary)
		proxy, _ := f.AddEnvoyAt(0)
		proxy.AwaitUpstreams(app.Upstream)

		must.NoError(t, app.Stop(harness.Context(t)))
		for i := range f.APIs {
			f.AwaitCommandAt(i, 5, "status", "Envoys ask for it", "the last endpoint, ", "rollcall retire "+f.Service)
		}
		f.AwaitCommandAt(0, 0, "retire "+f.Service)
		f.AwaitVerdictAt("all is well", 0, 1)
	})
}
