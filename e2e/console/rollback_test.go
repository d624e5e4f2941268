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
	old := h.AddUpstream("--tag", "version=2", "--weight", "7")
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
	c.AwaitText("Stop its endpoint first")
	c.AwaitText("because the ramp was rolled back")
	must.NoError(t, c.Page.Until(harness.Context(t), "[...document.querySelectorAll('td')].some((td) => td.textContent === '7')"))
	must.NoError(t, c.Page.Until(harness.Context(t), "document.querySelectorAll('main :is(.banner, .trouble)').length === 1"))
	c.Click("", "Revoke")
	c.AwaitText("version=3 was rolled back, and with this change it gets requests again")
	c.Visit("#/activity")
	c.AwaitText("ramp rolled back")
}
