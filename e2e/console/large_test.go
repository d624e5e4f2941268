package console

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/chromedp/cdproto/cdp"
	"github.com/chromedp/cdproto/heapprofiler"
	"github.com/chromedp/cdproto/runtime"
	"github.com/chromedp/chromedp"

	"github.com/rollcall-fleet/rollcall/e2e/browser"
	"github.com/rollcall-fleet/rollcall/e2e/harness"
	"github.com/rollcall-fleet/rollcall/e2e/harness/must"
	"github.com/rollcall-fleet/rollcall/e2e/harness/webconsole"
	"github.com/rollcall-fleet/rollcall/internal/localfleet"
)

// large is a fleet of 1,000 services and 10,000 endpoints: half of these are of one service.
type large struct {
	*harness.Fleet
	weight int
}

const (
	big  = "big"  // the service with most of the endpoints
	busy = "busy" // the one whose endpoints change
)

// fill lists all but the upstream with one write: the server looks at the whole fleet after each.
func (l *large) fill() {
	l.T.Helper()
	services := make([]string, 0, 999)
	list := func(service string, n int) {
		hosts := make([]string, n)
		for i := range hosts {
			hosts[i] = fmt.Sprintf("%q", address(i)+":80")
		}
		services = append(services, fmt.Sprintf(`%q:{"merge":{"hosts":[%s]}}`, service, strings.Join(hosts, ",")))
	}
	list(big, 4909)
	for i := range 998 {
		list(fmt.Sprintf("service-%03d", i), 5)
	}
	l.Request(200, "PUT", "/declared/127.0.0.1", `{"services":{`+strings.Join(services, ",")+`}}`)
	l.Request(201, "POST", "/edsservice/"+busy, weighed(100, 1))
}

func address(i int) string { return fmt.Sprintf("10.1.%d.%d", i/250, i%250+1) }

func weighed(n, weight int) string {
	hosts := make([]string, n)
	for i := range hosts {
		hosts[i] = fmt.Sprintf(`{"ip_address":%q,"port":80,"tags":{"az":"","canary":false,"load_balancing_weight":%d}}`, address(i), weight)
	}
	return `{"hosts":[` + strings.Join(hosts, ",") + `]}`
}

// change makes n changes of weights, each of which is an event: a hundred with each write.
func (l *large) change(n int) {
	l.T.Helper()
	for range n / 100 {
		l.weight++
		l.Request(200, "PUT", "/edsservice/"+busy, weighed(100, l.weight))
	}
}

// watchBlocks notes for how long each task keeps the page from doing anything else.
const watchBlocks = `(() => {
	const { port1, port2 } = new MessageChannel()
	let last = performance.now()
	window.blocks = []
	port1.onmessage = () => {
		const now = performance.now()
		if (now - last > 1) window.blocks.push(now - last)
		last = now
		port2.postMessage(0)
	}
	port2.postMessage(0)
	return true
})()`

func TestReleaseConsoleStaysResponsiveWithALargeFleet(t *testing.T) {
	harness.Parallel(t)
	l := &large{Fleet: harness.New(t), weight: 1}
	l.AddEDS("--http-rate", "0")
	u := l.AddUpstream()
	l.fill()
	c := webconsole.Open(l.Fleet)

	began := time.Now()
	c.Visit("")
	c.AwaitText("4909 of 4909")
	must.NoError(t, c.Page.Until(harness.Context(t), `performance.getEntriesByName('first-contentful-paint').length`))
	paint := must.Get(browser.Eval[float64](c.Page, `performance.getEntriesByName('first-contentful-paint')[0].startTime`))(t)
	t.Logf("first paint after %.0f ms, all endpoints counted after %s", paint, time.Since(began))
	if paint > 10_000 {
		t.Errorf("the first paint took %.0f ms", paint)
	}

	const events = 1000
	for _, at := range []string{"#/", "#/services", "#/services/" + big} {
		c.Visit(at)
		c.AwaitText("Overview")
		must.Get(browser.Eval[bool](c.Page, watchBlocks))(t)
		l.change(events)
		blocks := must.Get(browser.Eval[[]float64](c.Page, "window.blocks"))(t)
		blocks = append(blocks, 0) // On a fast machine, no task may have been long enough to be recorded.
		slices.Sort(blocks)
		long := len(blocks) - slices.IndexFunc(append(blocks, 1e9), func(ms float64) bool { return ms > 16 })
		t.Logf("%s: %d of %d events kept the page busy for more than 16 ms, the longest for %.0f ms", at, max(long, 0), events, blocks[len(blocks)-1])
	}
	c.Visit("#/services")
	scrollToEnd(c, "service-997")
	c.Visit("#/services/" + big)
	scrollToEnd(c, "10.1.19.159:80")

	c.Visit("#/services/" + l.Service)
	c.AwaitText(localfleet.LoopbackAddr(u.Port) + " ● up")
	u.Kill()
	c.AwaitText("✕")

	c.Visit("#/")
	l.change(10_000)
	must.Get(chromedp.Call(c.Page.Context(), heapprofiler.CollectGarbage, cdp.Empty{}))(t)
	heap := must.Get(chromedp.Call(c.Page.Context(), runtime.GetHeapUsage, cdp.Empty{}))(t)
	t.Logf("%.0f MB of memory after 10,000 events", heap.UsedSize/1e6)
	if heap.UsedSize > 150e6 {
		t.Errorf("the page has %.0f MB of memory", heap.UsedSize/1e6)
	}
	c.AssertNoProblems()
}

// scrollToEnd goes to the end of a table, which draws only the rows in sight.
func scrollToEnd(c webconsole.Tab, last string) {
	c.T.Helper()
	must.NoError(c.T, c.Page.Until(harness.Context(c.T), "(scrollTo(0, 1e9), says(document.body).includes('"+last+"'))"))
	if rows := must.Get(browser.Eval[int](c.Page, "document.querySelectorAll('tbody tr').length"))(c.T); rows > 300 {
		c.T.Errorf("%d rows are drawn", rows)
	}
}
