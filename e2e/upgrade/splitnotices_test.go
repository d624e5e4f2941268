package upgrade

import (
	"net/http"
	"strings"
	"testing"

	"github.com/rollcall-fleet/rollcall/e2e/harness"
	"github.com/rollcall-fleet/rollcall/e2e/harness/must"
	"github.com/rollcall-fleet/rollcall/envoy"
)

// The canary is told that it has no share, and the other upstream that it is the last of its group.
func TestUpstreamsOfTheLastReleaseDrainAfterNoticesAboutASplit(t *testing.T) {
	harness.Parallel(t)
	h := harness.New(t)
	h.AddEDS()
	h.AddEnvoy(envoy.DeltaADS, "--no-retries")
	h.Binary = harness.LastRelease(t)
	old := h.AddUpstream()
	h.AwaitUpstreams(old)
	path := "/edsservice/" + h.Service + "/split"
	h.Request(http.StatusOK, http.MethodPut, path, `{"tag":"version","shares":{"2":0},"rest":100}`)
	canary := h.AddUpstream("--tag", "version=2")
	h.Request(http.StatusOK, http.MethodPut, path, `{"tag":"version","shares":{"2":100},"rest":0,"overflow":true}`)
	h.AwaitUpstreams(canary)
	harness.AwaitLog(t, canary.Process, "endpoint in service")
	must.NoError(t, old.Stop(harness.Context(t)))
	must.NoError(t, canary.Stop(harness.Context(t)))
	for _, log := range []string{old.Log(), canary.Log()} {
		if !strings.Contains(log, "msg=drained") || strings.Contains(log, "receipt") {
			t.Errorf("the upstream did not drain as usual:\n%s", log)
		}
	}
}
