package console

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/chromedp/chromedp"

	"github.com/rollcall-fleet/rollcall/e2e/browser"
	"github.com/rollcall-fleet/rollcall/e2e/harness"
	"github.com/rollcall-fleet/rollcall/e2e/harness/must"
	"github.com/rollcall-fleet/rollcall/e2e/harness/webconsole"
	"github.com/rollcall-fleet/rollcall/envoy"
)

func TestConsoleOverridesAndRestoresASetting(t *testing.T) {
	harness.Parallel(t)
	h := harness.New(t)
	h.AddEDS()
	h.AddDynamicEnvoy(envoy.DeltaADS)
	h.AddUpstream("--sticky")
	h.AwaitHealthyCount(h.Service, 1)
	c := webconsole.Open(h)

	c.Visit("#/services/myservice")
	c.Click("", "Settings")
	c.Fill("request-timeout", "soon")
	c.AwaitText(`request-timeout "soon" is not valid`)
	c.Fill("request-timeout", "2m")
	c.AwaitText("1 of 1 endpoint will be in service")
	c.Submit("Save")
	c.AwaitText("request-timeout 2m0s. No expiry.")
	c.Visit("#/routes")
	c.AwaitText("sticky, request-timeout 2m0s")

	c.Visit("#/services/myservice")
	c.Click("", "Settings")
	c.Fill("request-timeout", "")
	c.AwaitText("1 of 1 endpoint will be in service")
	c.Submit("Save")
	h.AwaitWords("request-timeout off default", "set", h.Service)

	c.Click("", "Settings")
	c.Fill("headers", "Content-Length: 0")
	c.AwaitText("the header Content-Length cannot be set or removed")
	c.Fill("headers", "Cache-Control: public, max-age=60\nServer:")
	c.AwaitText("1 of 1 endpoint will be in service")
	c.Submit("Save")
	c.AwaitText("headers (Cache-Control, no Server)")
	h.AwaitWords("Headers: Cache-Control: public, max-age=60 Server:", "set", h.Service)

	c.Click("", "Settings")
	c.Fill("headers", "X-Frame-Options: DENY, Vary: Origin")
	c.AwaitText("1 of 1 endpoint will be in service")
	const warning = `Warning: myservice: "Vary" looks like a header`
	c.AwaitText(warning)
	c.AwaitPreview()
	c.Click("", "Save")
	c.AwaitText("has the change")
	c.AwaitText(warning)
	c.AssertNoProblems(noMachines, "?dry_run=true") // The preview of the invalid value fails.
}

func TestConsoleProtectsAServiceBeforeItExistsAndRemovesTheLogin(t *testing.T) {
	harness.Parallel(t)
	h := harness.New(t)
	h.AddEDS()
	c := webconsole.Open(h)

	c.Visit("#/services")
	c.Click("", "Require a login")
	c.Fill("Service to protect", "wiki")
	c.Fill("Login service and path", "gate/password")
	c.AwaitText("Warning: the login service gate has no endpoint in service")
	c.Submit("Save")
	h.AwaitWords("forward-auth gate/password operator", "set", "wiki")

	c.Visit("#/services/wiki")
	c.AwaitText("forward-auth gate/password. No expiry.")
	c.Click("", "Settings")
	c.Fill("forward-auth", "")
	c.AwaitText("Warning: this takes the login from the service wiki")
	c.Submit("Save")
	h.AwaitWords("revoked", "audit")
}

func TestConsoleEditsUsersAndNetworksAndItsPasswordOpensTheSiteInABrowser(t *testing.T) {
	harness.Parallel(t)
	h := harness.New(t)
	h.AddEDS()
	h.AddDynamicEnvoy(envoy.DeltaADS)
	app := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		fmt.Fprintf(w, "Welcome, %s. Authorization: [%s]", r.Header.Get("Remote-User"), r.Header.Get("Authorization"))
	}))
	t.Cleanup(app.Close)
	c := webconsole.Open(h)

	c.Visit("#/services")
	c.Click("", "Require a login")
	c.Fill("Service to protect", "dash")
	c.Fill("Users", "ann,bob")
	c.AwaitText("will be in service")
	c.Click("", "Save")
	c.AwaitText("Save these passwords")
	passwords := harness.PrintedPasswords(must.Get(browser.Eval[string](c.Page, "document.querySelector('dialog pre').textContent"))(t))
	c.Click("", "Close")
	h.Request(http.StatusCreated, http.MethodPost, "/edsservice/dash", harness.WeightedHosts(map[string]int{app.Listener.Addr().String(): 1}))
	h.Rollcall("route", "set", "*", "dash", "--wait")

	c.Visit("#/services/dash")
	c.AwaitText("users (ann, bob). No expiry.")
	c.Click("", "Settings")
	c.Fill("users", "ann")
	c.Fill("allow", "198.51.100.0/24")
	c.AwaitText("This revokes bob.")
	c.AwaitText("This lets in 198.51.100.0/24.")
	c.Submit("Save")
	c.AwaitText("users (ann) or allow (198.51.100.0/24). No expiry.")
	c.Visit("#/audit")
	c.AwaitText("revokes bob")
	if text := must.Get(browser.Eval[string](c.Page, "document.body.innerText"))(t); strings.Contains(text, "ann=") || strings.Contains(text, passwords["ann"]) {
		t.Errorf("the console shows a password or its hash:\n%s", text)
	}

	// The browser sends the password only after Envoy's challenge.
	must.NoError(t, c.Page.Do(chromedp.Navigate("http://ann:"+passwords["ann"]+"@"+h.Addresses.Listener+"/")))
	c.AwaitText("Welcome, ann. Authorization: []")
	h.AwaitWords("the service uses users (ann) or allow (198.51.100.0/24)", "why", "dash", app.Listener.Addr().String())

	c.Visit("#/services/dash")
	c.Click("", "Settings")
	for _, field := range []string{"users", "allow", "forward-auth"} {
		c.Fill(field, "")
	}
	c.AwaitText("Warning: this takes the login from")
	c.Submit("Save")
	h.AwaitProxied("dash", "/", http.StatusOK, "")
}
