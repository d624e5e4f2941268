package console

import (
	"io/fs"
	"math"
	"path"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/chromedp/cdproto/network"
	tab "github.com/chromedp/cdproto/page"
	"github.com/chromedp/chromedp"

	"github.com/rollcall-fleet/rollcall/e2e/browser"
)

// An operator who is paged sees the problems grouped by cause, with buttons to act on them.
func TestProblemsAreGroupedByCauseAtTheTopOfTheOverview(t *testing.T) {
	t.Parallel()
	c := newCanned(t, read(t, "incident.json"))
	c.open("")
	c.shows("✕ 3 problems 2 Envoys, 2 EDS servers · 1 override zone eu-1c: none of its 21 endpoints is up")
	c.shows("Requests 95 per second")
	c.shows("Failed attempts 9.8%")
	c.shows("13 related findings View billing: 44 % of the requests fail")
	c.until("document.title === '✕ 3 problems · 95/s, 9.8% failed attempts · rollcall'")
	c.until("says(document.querySelector('tbody tr')).startsWith('billing ✕ Failing 2 of 3 1/1 1/1 0/1')")
	c.until("says(document.querySelector('tbody tr + tr')).startsWith('orders ✕ Down 0 of 6 0/2')")

	for _, width := range []int64{390, 1440} {
		if err := c.page.Do(chromedp.EmulateViewport(width, 800)); err != nil {
			t.Fatal(err)
		}
		c.until("[...document.querySelectorAll('.trouble .button, .trouble button')].filter((b) => { const r = b.getBoundingClientRect(); return b.checkVisibility({ contentVisibilityAuto: true }) && r.width > 40 && r.right < innerWidth && r.bottom < innerHeight }).length === 4")
		c.until("document.documentElement.scrollWidth <= innerWidth")
	}
	c.until("click('orders: no endpoint', 'Unpin')")
	c.shows("Remove the manual list of orders")
}

// A page that stays open announces changes, including to screen readers. It never claims that all is well
// while it is disconnected.
func TestPageAnnouncesStatusChangesWithoutAReload(t *testing.T) {
	t.Parallel()
	answers := read(t, "incident.json")
	verdict := answers["verdict"].(object)
	well := withField(verdict, "problems", []any{})
	answers["verdict"] = well
	c := newCanned(t, answers)
	c.open("")
	c.shows("✓ All is well")
	c.shows("orders ◐ Down")
	c.until("!document.querySelector('.cell.bad, .count.bad, b.bad, .badge.bad, .figure .bad')") // Nothing is red under a green headline.
	c.set("verdict", verdict)
	c.until("says(document.querySelector('[role=status].unseen')).startsWith('New: zone eu-1c: none')")
	c.set("verdict", well)
	c.until("says(document.querySelector('[role=status].unseen')) === 'All is well again'")

	c.server.Listener.Close() // This comes first, so that the page cannot reconnect.
	c.server.CloseClientConnections()
	c.shows("This page shows data from")
	c.until("document.querySelector('.truth a').href === 'http://10.0.0.2:8080/'")
	c.until("document.title.startsWith('? no connection') && !document.querySelector('h1.good')")
}

// A server that hangs, or whose machine is off, closes no connection.
func TestPageWarnsOfStaleDataWhileTheEDSServerHangs(t *testing.T) {
	t.Parallel()
	answers := read(t, "incident.json")
	verdict := answers["verdict"].(object)
	answers["verdict"] = withField(verdict, "problems", []any{})
	c := newCanned(t, answers)
	c.open("")
	c.shows("✓ All is well")
	func() {
		c.mu.Lock() // Holding the lock blocks every response.
		defer c.mu.Unlock()
		c.shows("This page shows data from")
		c.until("document.title.startsWith('? no connection') && !document.querySelector('h1.good')")
		c.answers["verdict"] = verdict
	}()
	c.shows("✕ 3 problems")
	c.until("!document.querySelector('.truth p')")
}

// withField returns o with another value for one field.
func withField(o object, name string, value any) object {
	other := object{name: value}
	for k, v := range o {
		if k != name {
			other[k] = v
		}
	}
	return other
}

// Endpoints may restart while the dialog is open. The pin must use their current zone and version, and is rejected
// if an endpoint is no longer registered.
func TestSavingAnEndpointListUsesTheCurrentTagsOfRestartedEndpoints(t *testing.T) {
	t.Parallel()
	host := func(port int, id, version string) object {
		return object{"ip_address": "10.0.0.7", "port": port, "id": id, "state": "healthy", "served": true, "since": "2026-12-24T11:00:00Z",
			"tags": object{"az": "eu-1a", "canary": false, "version": version}, "acked": object{"have": 0, "of": 0}}
	}
	service := func(hosts ...object) object {
		return object{"mode": "auto", "served": len(hosts), "of": len(hosts), "clients": 0, "hosts": hosts}
	}
	answers := read(t, "incident.json")
	answers["edsservice/web"] = service(host(8081, "1", "1"), host(8082, "2", "1"))
	c := newCanned(t, answers)
	c.open("#/services/web")
	c.until("click('', 'Pin or add endpoints')")
	c.shows("10.0.0.7:8081")
	c.until("front().querySelector('textarea')?.value === '10.0.0.7:8081\\n10.0.0.7:8082'")
	c.set("edsservice/web", service(host(8081, "3", "2")))
	c.until("click('', 'Save')")
	c.shows("No longer registered: 10.0.0.7:8082.")
	c.set("edsservice/web", service(host(8081, "3", "2"), host(8082, "4", "2")))
	c.until("click('', 'Save')")
	c.wrote("PUT /edsservice/web?", `"port":8081,"tags":{"az":"eu-1a","canary":false,"version":"2"}`, `"port":8082,"tags":{"az":"eu-1a","canary":false,"version":"2"}`)
}

// The test takes the best of three attempts, because the machine may be busy.
func TestOverviewShowsProblemsWithin3SecondsOnASlowNetwork(t *testing.T) { // It measures time, so it is not parallel.
	const want = 3000 // ms
	best := math.Inf(1)
	for range 3 {
		if best = min(best, slowVerdict(t)); best <= want {
			break
		}
	}
	t.Logf("the verdict was on the screen after %.0f ms", best)
	if best > want {
		t.Errorf("the verdict was on the screen after %.0f ms, want %d at most", best, want)
	}
}

// slowVerdict returns the milliseconds until a new tab shows the verdict, with 400 ms of latency and 50 kB/s.
// The network takes 2 of the 3 seconds, and a busy machine could take more than the rest. The function therefore slows
// the network down by a factor of four and divides the result by four, which cuts the effect of CPU waits to a quarter.
func slowVerdict(t *testing.T) float64 {
	const slowMotion = 4
	c := newCanned(t, read(t, "incident.json"))
	slow := network.EmulateNetworkConditionsByRuleParams{MatchedNetworkConditions: []*network.Conditions{
		{Latency: 400 * slowMotion, DownloadThroughput: 50_000 / slowMotion, UploadThroughput: 50_000 / slowMotion},
	}}
	if _, err := chromedp.Call(c.page.Context(), network.EmulateNetworkConditionsByRule, slow); err != nil {
		t.Fatal(err)
	}
	watch := tab.AddScriptToEvaluateOnNewDocumentParams{Source: `new MutationObserver(() => {
		if (document.querySelector('.trouble')) window.shown ??= performance.now()
	}).observe(document, { subtree: true, childList: true })`}
	if _, err := chromedp.Call(c.page.Context(), tab.AddScriptToEvaluateOnNewDocument, watch); err != nil {
		t.Fatal(err)
	}
	c.open("")
	c.until("window.shown")
	took, err := browser.Eval[float64](c.page, "window.shown")
	if err != nil {
		t.Fatal(err)
	}
	return took / slowMotion
}

// Preloading lets the browser fetch the modules of the first screen in parallel.
func TestPagePreloadsEveryStaticallyImportedModule(t *testing.T) {
	html, err := fs.ReadFile(pages, "pages/console.html")
	if err != nil {
		t.Fatal(err)
	}
	var preloaded []string
	for _, m := range regexp.MustCompile(`modulepreload" href="console/(.*)"`).FindAllStringSubmatch(string(html), -1) {
		preloaded = append(preloaded, m[1])
	}
	needed := map[string]bool{}
	imports := regexp.MustCompile(`(?m)^(?:import|export) .*from '(.*)'$`)
	for open := []string{"app.js"}; len(open) > 0; open = open[1:] {
		code, err := fs.ReadFile(site, "site/"+open[0])
		if err != nil {
			t.Fatal(err)
		}
		for _, m := range imports.FindAllStringSubmatch(string(code), -1) {
			if module := path.Join(path.Dir(open[0]), m[1]); !needed[module] {
				needed[module] = true
				open = append(open, module)
			}
		}
	}
	var want []string
	for module := range needed {
		want = append(want, module)
	}
	slices.Sort(want)
	if !slices.Equal(preloaded, want) {
		t.Errorf("console.html preloads\n%s\nwant\n%s", strings.Join(preloaded, "\n"), strings.Join(want, "\n"))
	}
}
