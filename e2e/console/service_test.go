package console

import (
	"net/http"
	"net/http/httptest"
	"testing"
	"time"

	"github.com/chromedp/chromedp"

	"github.com/rollcall-fleet/rollcall/e2e/harness"
	"github.com/rollcall-fleet/rollcall/e2e/harness/must"
	"github.com/rollcall-fleet/rollcall/e2e/harness/testfleet"
	"github.com/rollcall-fleet/rollcall/e2e/harness/webconsole"
	"github.com/rollcall-fleet/rollcall/envoy"
	"github.com/rollcall-fleet/rollcall/internal/localfleet"
)

func TestReleaseShareOfARestingEndpointIsLowWithAndWithoutLoad(t *testing.T) {
	harness.Parallel(t)
	h := harness.New(t)
	h.AddEDS()
	startRelease(h, "1.0", 0)
	broken := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.WriteHeader(http.StatusInternalServerError)
	}))
	t.Cleanup(broken.Close)
	h.Request(http.StatusOK, http.MethodPut, "/register/shop/"+broken.Listener.Addr().String(), "{}")
	h.AddDynamicEnvoy(envoy.DeltaADS)
	caller := testfleet.NewClient(h.Addresses.Listener, true)
	t.Cleanup(caller.Close)
	load := localfleet.StartLoad(harness.ContextFor(t, 5*time.Minute), caller.WithHost("shop"), 40)
	c := webconsole.Open(h)
	c.Visit("#/services/shop")
	const share = "says(document.querySelector('tr.held .share'))"
	must.NoError(t, c.Page.Until(harness.Context(t), "parseFloat("+share+") < 20"))
	must.NoError(t, c.Page.Until(harness.Context(t),
		"says(document.querySelector('tr.held')).includes('it is resting, because all requests to it fail')"))

	// Without requests, the rest ends in a trial that stays open.
	load.Stop()
	must.NoError(t, c.Page.Until(harness.Context(t), share+" === '≈ 9.1%'"))
	c.AssertNoProblems(noMachines)
}

func TestEveryViewCountsOverridesAndEndpointsAlike(t *testing.T) {
	harness.Parallel(t)
	h := harness.New(t)
	h.AddEDS()
	h.AddUpstream("--service", "api")
	crashing := h.AddUpstream("--service", "shop")
	first, second := h.AddUpstream("--service", "shop"), h.AddUpstream("--service", "shop")
	h.AwaitServedCount("api", 1)
	h.AwaitServedCount("shop", 3)
	h.Request(http.StatusOK, http.MethodPut, "/routes/api.example.org", `{"service":"api"}`)
	want := []string{"3 overrides", "route api.example.org"}
	for _, u := range []*localfleet.Upstream{first, second} {
		address := localfleet.LoopbackAddr(u.Port)
		h.Request(http.StatusOK, http.MethodPatch, "/edsservice/shop/hosts/"+address, `{"state":"drain"}`)
		want = append(want, "drain "+address)
	}
	c := webconsole.Open(h)
	must.NoError(t, c.Page.Do(chromedp.EmulateViewport(1440, 900)))
	for _, screen := range []struct{ address, shows string }{{"#/", "1 EDS server"}, {"#/services", "Overridden 2"}} {
		c.Visit(screen.address)
		c.AwaitText(screen.shows)
		for _, text := range want {
			c.AwaitText(text)
		}
	}

	address := localfleet.LoopbackAddr(first.Port)
	h.Rollcall("undrain", "shop", address)
	h.AwaitServedCount("shop", 2)
	crashing.Kill()
	c.Until("fetch('edsservice/shop').then((r) => r.json()).then((s) => (window.isUnlisted = s.of === 2)) && window.isUnlisted")
	c.Visit("#/")
	c.AwaitText("1 of 3 endpoints went down")
	c.AwaitText("Endpoints in service 2 of 4")
	awaitRow(c, "shop", "1 of 3")
	c.Visit("#/services/shop")
	c.AwaitText("1 of 3 in service")
	c.Click(address, "Change")
	c.AwaitText("1 of 3 endpoints, with 100% of the traffic")
	h.AwaitWords("shop auto 1 of 3", "services")
	h.AwaitWords("endpoints 2 of 4 in service", "status")
	h.AwaitWords("0 of 3 endpoints would be served", "drain", "shop", address, "--dry-run")
}
