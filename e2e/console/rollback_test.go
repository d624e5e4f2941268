package console

import (
	"net/http"
	"testing"

	"github.com/rollcall-fleet/rollcall/e2e/harness"
	"github.com/rollcall-fleet/rollcall/e2e/harness/must"
	"github.com/rollcall-fleet/rollcall/e2e/harness/webconsole"
	"github.com/rollcall-fleet/rollcall/envoy"
)

func TestServicePageExplainsARollbackInOneBanner(t *testing.T) {
	harness.Parallel(t)
	h := harness.New(t)
	h.AddEDS()
	h.AddEnvoy(envoy.GRPC)
	old := h.AddUpstream("--tag", "version=2", "--weight", "3")
	crashing, running := h.AddUpstream("--tag", "version=3"), h.AddUpstream("--tag", "version=3")
	h.AwaitUpstreams(old, crashing, running)
	h.Request(http.StatusOK, http.MethodPut, "/edsservice/myservice/split",
		`{"tag":"version","shares":{"3":100},"rest":0,"ramp":[{"share":25,"for":"1h"},{"share":100}],"abort_on":["endpoint"]}`)
	crashing.Kill()
	h.AwaitUpstreams(old)

	c := webconsole.Open(h)
	c.AwaitText("its ramp was rolled back")
	c.Visit("#/services/myservice")
	c.AwaitText("version=3 was rolled back automatically: endpoint")
	c.AwaitText("Stop its 1 endpoint first")
	c.AwaitText("because the ramp was rolled back")
	c.AwaitText("100% 3 ✓") // The share and the weight of the old version.
	must.NoError(t, c.Page.Until(harness.Context(t), "document.querySelectorAll('main :is(.banner, .trouble)').length === 1"))
	shot(t, c, "service")
	c.Click("", "Revoke")
	c.AwaitText("Warning: version=3")
	shot(t, c, "revoke")
	c.Visit("#/activity")
	c.AwaitText("ramp rolled back")
	shot(t, c, "activity")
}
