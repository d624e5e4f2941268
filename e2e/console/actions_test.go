package console

import (
	"context"
	"fmt"
	"syscall"
	"testing"

	"github.com/rollcall-fleet/rollcall/e2e/harness"
	"github.com/rollcall-fleet/rollcall/e2e/harness/must"
	"github.com/rollcall-fleet/rollcall/e2e/harness/webconsole"
	"github.com/rollcall-fleet/rollcall/envoy"
	"github.com/rollcall-fleet/rollcall/internal/localfleet"
)

// noMachines is the request that the Machines screen makes and that a fleet without a CA answers with a 404.
const noMachines = "/machines"

// Each action of an operator works, and the console says what it did.
func TestEveryConsoleActionTakesEffect(t *testing.T) {
	harness.Parallel(t)
	h := harness.New(t)
	h.AddEDS()
	h.AddEnvoy(envoy.GRPC)
	a, b, d := h.AddUpstream(), h.AddUpstream(), h.AddUpstream()
	h.AwaitUpstreams(a, b, d)
	c := webconsole.Open(h)
	c.Visit("#/services/myservice")
	c.AwaitText("3 of 3 in service")

	// change does what to the endpoint of u, and waits until every Envoy has it.
	change := func(u *localfleet.Upstream, what, preview string) {
		t.Helper()
		c.Click(localfleet.LoopbackAddr(u.Port), "Change")
		c.Click("Action", what)
		if what == "Weight" {
			c.Fill("Weight (1", "3")
		}
		c.AwaitPreview()
		c.AwaitText(preview)
		c.Click("", what)
		c.AwaitText("1 of 1 Envoy acknowledged")
		c.Click("", "Close")
	}
	change(a, "Drain", "1 of 3 endpoints, with 33% of the traffic, will be taken out of service. 1 Envoy will")
	h.AwaitUpstreams(b, d)
	change(a, "Undo", "3 of 3 endpoints will be in service")
	h.AwaitUpstreams(a, b, d)
	change(a, "Weight", "3 of 3 endpoints will be in service")
	h.AwaitWeight(a, 3)
	change(a, "Exclude", "1 of 3 endpoints, with 60% of the traffic, will be taken out of service. 1 Envoy will")
	h.AwaitUpstreams(b, d)
	change(a, "Force", "3 of 3 endpoints will be in service")
	h.AwaitUpstreams(a, b, d)

	c.Click("", "Select "+localfleet.LoopbackAddr(a.Port))
	c.Click("", "Select "+localfleet.LoopbackAddr(b.Port))
	c.Click("", "Change 2 endpoints")
	c.Click("Action", "Drain")
	c.AwaitText("2 of 3 endpoints")
	c.Click("", "Drain")
	c.AwaitText("No Envoy sends new requests to these endpoints")
	c.Click("", "Close")
	h.AwaitUpstreams(d)

	c.Visit("#/overrides")
	for _, u := range []*localfleet.Upstream{a, b} {
		c.Click(localfleet.LoopbackAddr(u.Port), "Revoke")
		c.AwaitText("endpoints will be in service")
		c.Submit("Revoke")
	}
	c.AwaitText("There are no active overrides")
	h.AwaitUpstreams(a, b, d)

	c.Visit("#/services/myservice")
	list := func(how, hosts string) {
		t.Helper()
		c.Click("", "Pin or add endpoints")
		c.Click("Pin serve only", how)
		c.Fill("Endpoints", hosts)
		c.Submit("Save")
	}
	list("Pin", localfleet.LoopbackAddr(a.Port)+"\n"+localfleet.LoopbackAddr(b.Port))
	h.AwaitUpstreams(a, b)
	c.Click("", "Unpin")
	c.AwaitText("3 of 3 endpoints will be in service")
	c.Submit("Remove")
	h.AwaitUpstreams(a, b, d)
	other := h.AddUnroutedUpstream()
	list("Add", localfleet.LoopbackAddr(other.Port))
	h.AwaitUpstreams(a, b, d, other)
	c.Click("", "Remove the manual list")
	c.Submit("Remove")
	h.AwaitUpstreams(a, b, d)

	c.Visit("#/routes")
	c.Click("", "Set a route")
	c.Fill("Host, or host and path", "shop.example.org/api")
	c.Fill("Service, or several", "myservice")
	c.AwaitText("shop.example.org/api will be routed to myservice (currently no service)")
	c.Submit("Save")
	c.AwaitText("shop.example.org /api myservice")
	c.AnswerConfirmations(true)
	c.Click("shop.example.org", "Revoke")
	c.AwaitText("shop.example.org/api will be routed to no service (currently myservice)")
	c.Submit("Revoke")
	c.AwaitConfirmation("No service would handle requests for shop.example.org/api")
	must.NoError(t, c.Page.Until(harness.Context(t), "!document.querySelector('main').innerText.includes('shop.example.org')"))

	c.Visit("#/services/myservice")
	for _, u := range []*localfleet.Upstream{a, b} {
		must.NoError(t, u.Signal(syscall.SIGSTOP))
	}
	c.AwaitText("the guard has kept 2 of 3")
	c.Click("", "Release the guard")
	c.AwaitText("2 of 3 endpoints will be taken out of service")
	c.Fill("Reason", "rack is off")
	c.Click("", "Release")
	c.AwaitText("1 of 1 Envoy acknowledged")
	h.AwaitWords("rack is off", "audit")
	h.Eventually("envoy lets go of them", func(ctx context.Context) error {
		healthy, err := h.Admin.HealthyAddrs(ctx, localfleet.Backend)
		if err == nil && len(healthy) != 1 {
			err = fmt.Errorf("envoy uses %q", healthy)
		}
		return err
	})
	c.AssertNoProblems()
}
