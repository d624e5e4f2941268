package security

import (
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/chromedp/chromedp"

	"github.com/rollcall-fleet/rollcall/e2e/browser"
	"github.com/rollcall-fleet/rollcall/e2e/harness"
	"github.com/rollcall-fleet/rollcall/e2e/harness/must"
	"github.com/rollcall-fleet/rollcall/envoy"
	"github.com/rollcall-fleet/rollcall/internal/testutil/prereq"
)

func TestWebPageCanNeitherStopEnvoyNorReadTheFleet(t *testing.T) {
	harness.Parallel(t)
	prereq.Browser(t)
	h := harness.New(t)
	h.AddEDS()
	h.AddEnvoy(envoy.REST)
	app := h.AddUpstream()
	h.AwaitUpstreams(app)
	site := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		_, _ = io.WriteString(w, "<html>another site</html>")
	}))
	defer site.Close()
	page, stop, err := browser.Open(harness.ContextFor(t, 3*harness.Timeout), browser.ResolveOnly("other.example"))
	must.NoError(t, err)
	defer stop()
	// The name resolves to loopback, as it does after DNS rebinding.
	open := func(address, path string) string {
		_, port, _ := net.SplitHostPort(address)
		must.NoError(t, page.Do(chromedp.Navigate("http://other.example:"+port+path)))
		return must.Get(browser.Eval[string](page, "document.body.innerText"))(t)
	}

	harness.AssertContains(t, open(site.Listener.Addr().String(), "/"), "another site")
	for _, path := range []string{"/healthcheck/fail", "/drain_listeners", "/quitquitquit"} {
		// The promise resolves only if a response has arrived, although the page cannot read it.
		post := fmt.Sprintf("fetch('http://%s%s', {method: 'POST', mode: 'no-cors'}).then(r => r.type)", h.Addresses.Admin, path)
		harness.AssertContains(t, must.Get(browser.Eval[string](page, post))(t), "opaque")
	}
	must.NoError(t, h.Admin.Ready(harness.Context(t)))
	harness.AssertContains(t, open(h.Addresses.Admin, "/clusters"), "unknown host")
	harness.AssertContains(t, open(h.Addresses.HTTP, "/v1/registration/"+h.Service), "unknown host")

	must.NoError(t, page.Do(chromedp.Navigate("http://"+h.Addresses.Admin+"/clusters")))
	harness.AssertContains(t, must.Get(browser.Eval[string](page, "document.body.innerText"))(t), "service_backend")
	h.AwaitUpstreams(app, h.AddUpstream())
}
