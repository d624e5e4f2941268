package console

import (
	"testing"
	"time"

	"github.com/rollcall-fleet/rollcall/e2e/harness"
	"github.com/rollcall-fleet/rollcall/e2e/harness/webconsole"
	"github.com/rollcall-fleet/rollcall/envoy"
)

// The slowest of thirty deaths shows how long an operator may have to wait.
func TestReleaseConsoleShowsEveryDeath(t *testing.T) {
	harness.Alone(t)
	h := harness.New(t)
	h.AddEDS()
	h.AddEnvoy(envoy.GRPC)
	h.AddUpstream()
	took := showsDeaths(webconsole.Open(h), 30)
	t.Logf("on the screen after %s (median), %s (worst of %d)", took[len(took)/2], took[len(took)-1], len(took))
	if worst := took[len(took)-1]; worst > 2*time.Second {
		t.Errorf("a death was on the screen after %s", worst)
	}
}
