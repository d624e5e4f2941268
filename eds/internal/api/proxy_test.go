//go:build !race

package api

import (
	"context"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/netip"
	"net/url"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/chromedp/chromedp"

	"github.com/rollcall-fleet/rollcall/e2e/browser"
	"github.com/rollcall-fleet/rollcall/eds/internal/override"
	"github.com/rollcall-fleet/rollcall/eds/internal/web/middleware"
	"github.com/rollcall-fleet/rollcall/internal/testutil/prereq"
)

// proxied puts the API below /fleet/ of http://ops.example, which it returns. The proxy replaces the
// Host of requests, as proxies do unless they are configured otherwise. statuses has the last status of
// each path.
func (r *rig) proxied() (origin string, statuses *sync.Map) {
	backend := httptest.NewServer(middleware.New(New(r.opts), middleware.Options{
		Listen: netip.MustParseAddr("127.0.0.1"), Hosts: []string{"ops.example"}, Logger: r.opts.Logger,
	}))
	r.Cleanup(backend.Close)
	target, err := url.Parse(backend.URL)
	if err != nil {
		r.Fatal(err)
	}
	statuses = new(sync.Map)
	proxy := &httputil.ReverseProxy{
		Rewrite: func(p *httputil.ProxyRequest) { p.SetURL(target) },
		ModifyResponse: func(resp *http.Response) error {
			statuses.Store(resp.Request.URL.Path, resp.StatusCode)
			return nil
		},
	}
	routes := http.NewServeMux()
	routes.Handle("/fleet/", http.StripPrefix("/fleet", proxy))
	front := httptest.NewServer(routes)
	r.Cleanup(front.Close)
	_, port, _ := strings.Cut(strings.TrimPrefix(front.URL, "http://"), ":")
	return "http://ops.example:" + port, statuses
}

// browserTimeout limits the whole test, and allows for a busy machine.
const browserTimeout = 5 * time.Minute

// The test uses the console, and then "Try it out" and "Execute" in Swagger UI with the example values.
func TestConsoleAndSwaggerUIWorkBehindAProxyWithAPathPrefix(t *testing.T) {
	prereq.Browser(t)
	r := newRig(t)
	r.runHub()
	origin, statuses := r.proxied()
	ctx, cancel := context.WithTimeout(t.Context(), browserTimeout)
	defer cancel()
	page, stop, err := browser.Open(ctx, browser.ResolveOnly("ops.example"))
	if err != nil {
		t.Fatal(err)
	}
	defer stop()
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	shows := func(text string) {
		t.Helper()
		must(page.Until(ctx, `says(document.getElementById('main')).includes('`+text+`') && !says(document.body).includes('reconnecting')`))
	}
	must(page.Do(chromedp.Navigate(origin + "/fleet/#/services/myservice")))
	shows("127.0.0.1:8081")
	status, err := browser.Eval[int](page,
		`fetch('edsservice/myservice/hosts/`+memberID.String()+`', {method: 'PATCH', headers: {'Content-Type': 'application/merge-patch+json'}, body: '{"state":"drain"}'}).then(r => r.status)`)
	if err != nil || status != 200 {
		t.Errorf("a PATCH from the page gets status %d, %v, want 200", status, err)
	}
	r.hub.Update(r.registry.Snapshot())
	shows("0 of 1 in service") // An event updates the page.

	must(page.Do(chromedp.Reload()))
	shows("127.0.0.1:8081")
	for _, path := range []string{"/console/app.js", "/console/style.css", "/console/lib/api.js"} {
		if status, _ := statuses.Load(path); status != http.StatusNotModified {
			t.Errorf("%s gets status %v when the page is reloaded, want 304", path, status)
		}
	}

	must(page.Do(chromedp.Navigate(origin + "/fleet/api")))
	for _, step := range []struct {
		operation, status string
		mode              override.Mode
	}{
		{"addHosts", "201", override.Merge},
		{"pinHosts", "200", override.Pin},
	} {
		url, status, err := tryItOut(ctx, page, "#operations-services-"+step.operation)
		must(err)
		if want := origin + "/fleet/edsservice/myservice"; url != want || !strings.HasPrefix(status, step.status) {
			t.Errorf("%s: %s at %s, want %s at %s", step.operation, status, url, step.status, want)
		}
		list, _ := r.store.Active()
		list = slices.DeleteFunc(slices.Clone(list), func(o override.Override) bool { return o.Mode != step.mode })
		if len(list) != 1 || list[0].Service != "myservice" ||
			len(list[0].Endpoints) != 1 || list[0].Endpoints[0].Addr.String() != "127.0.0.1:18080" || list[0].Endpoints[0].Weight != 50 {
			t.Fatalf("after %s the store has %+v, want the example's list", step.operation, list)
		}
	}
	for _, complaint := range page.TakeProblems(origin + "/fleet/") { // These include cross-origin requests and CSP violations.
		if !strings.HasPrefix(complaint, "The Cross-Origin-Opener-Policy header has been ignored") { // This is normal over plain HTTP.
			t.Errorf("the page complained: %s", complaint)
		}
	}
}

func TestAPIConsoleShowsItsFirstOperationsWithoutScrolling(t *testing.T) {
	prereq.Browser(t)
	origin, _ := newRig(t).proxied()
	ctx, cancel := context.WithTimeout(t.Context(), browserTimeout)
	defer cancel()
	page, stop, err := browser.Open(ctx, browser.ResolveOnly("ops.example"))
	if err != nil {
		t.Fatal(err)
	}
	defer stop()
	const laptopWidth, laptopHeight = 1280, 620
	if err := page.Do(chromedp.EmulateViewport(laptopWidth, laptopHeight), chromedp.Navigate(origin+"/fleet/api")); err != nil {
		t.Fatal(err)
	}
	const third = `document.querySelectorAll('.opblock')[2]`
	if err := page.Until(ctx, third+` !== undefined`); err != nil {
		t.Fatal(err)
	}
	if bottom, err := browser.Eval[float64](page, third+`.getBoundingClientRect().bottom`); err != nil || bottom > laptopHeight {
		t.Errorf("the third operation ends at %v pixels (%v), want at most %d", bottom, err, laptopHeight)
	}
	for _, step := range []string{`press('summary')`, `document.body.innerText.includes('the last write wins')`} {
		if err := page.Until(ctx, step); err != nil {
			t.Fatalf("the introduction does not open: %v", err)
		}
	}
}

// tryItOut opens an operation, executes it with its example values, and returns the
// request's URL and the status of the answer.
func tryItOut(ctx context.Context, page *browser.Page, operation string) (url, status string, err error) {
	for _, part := range []string{".opblock-summary-control", ".try-out__btn", ".execute"} {
		if err := page.Until(ctx, `press("`+operation+" "+part+`")`); err != nil {
			return "", "", err
		}
	}
	answer := `says(document.querySelector("` + operation + ` .live-responses-table tbody .response-col_status"))`
	if err := page.Until(ctx, answer); err != nil {
		return "", "", err
	}
	if url, err = browser.Eval[string](page, `document.querySelector("`+operation+` .request-url pre").innerText`); err != nil {
		return "", "", err
	}
	status, err = browser.Eval[string](page, `document.querySelector("`+operation+` .live-responses-table tbody .response-col_status").innerText`)
	return url, status, err
}
