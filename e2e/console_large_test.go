//go:build long

package e2e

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
)

// large is a fleet of 1,000 services and 10,000 endpoints: half of these are of one service.
type large struct {
	*harness
	weight int
}

const (
	big  = "big"  // the service with most of the endpoints
	busy = "busy" // the one whose endpoints change
)

// fill lists all but the upstream with one write: the server looks at the whole fleet after each.
func (l *large) fill() {
	l.t.Helper()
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
	l.request(200, "PUT", "/declared/127.0.0.1", `{"services":{`+strings.Join(services, ",")+`}}`)
	l.request(201, "POST", "/edsservice/"+busy, weighed(100, 1))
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
	l.t.Helper()
	for range n / 100 {
		l.weight++
		l.request(200, "PUT", "/edsservice/"+busy, weighed(100, l.weight))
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

func TestLongConsoleOfALargeFleet(t *testing.T) {
	t.Parallel()
	l := &large{harness: newHarness(t), weight: 1}
	l.eds("--http-rate", "0")
	u := l.upstream()
	l.fill()
	c := l.console()

	began := time.Now()
	c.open("")
	c.shows("4909 of 4909")
	must(t, 0, c.page.Until(testContext(t, waitTimeout), `performance.getEntriesByName('first-contentful-paint').length`))
	paint := mustFunc(browser.Eval[float64](c.page, `performance.getEntriesByName('first-contentful-paint')[0].startTime`))(t)
	t.Logf("first paint after %.0f ms, all endpoints counted after %s", paint, time.Since(began))
	if paint > 10_000 {
		t.Errorf("the first paint took %.0f ms", paint)
	}

	const events = 1000
	for _, at := range []string{"#/", "#/services", "#/services/" + big} {
		c.open(at)
		c.shows("Overview")
		mustFunc(browser.Eval[bool](c.page, watchBlocks))(t)
		l.change(events)
		blocks := mustFunc(browser.Eval[[]float64](c.page, "window.blocks"))(t)
		blocks = append(blocks, 0) // On a fast machine, no task may have been long enough to be recorded.
		slices.Sort(blocks)
		long := len(blocks) - slices.IndexFunc(append(blocks, 1e9), func(ms float64) bool { return ms > 16 })
		t.Logf("%s: %d of %d events kept the page busy for more than 16 ms, the longest for %.0f ms", at, max(long, 0), events, blocks[len(blocks)-1])
	}
	c.open("#/services")
	c.scrolls("service-997")
	c.open("#/services/" + big)
	c.scrolls("10.1.19.159:80")

	c.open("#/services/" + l.Service)
	c.shows(local(u.Port) + " ● up")
	u.Kill()
	c.shows("✕")

	c.open("#/")
	l.change(10_000)
	mustFunc(chromedp.Call(c.page.Context(), heapprofiler.CollectGarbage, cdp.Empty{}))(t)
	heap := mustFunc(chromedp.Call(c.page.Context(), runtime.GetHeapUsage, cdp.Empty{}))(t)
	t.Logf("%.0f MB of memory after 10,000 events", heap.UsedSize/1e6)
	if heap.UsedSize > 150e6 {
		t.Errorf("the page has %.0f MB of memory", heap.UsedSize/1e6)
	}
	c.assertNoProblems()
}

// scrolls goes to the end of a table, which draws only the rows in sight.
func (c console) scrolls(last string) {
	c.t.Helper()
	must(c.t, 0, c.page.Until(testContext(c.t, waitTimeout), "(scrollTo(0, 1e9), says(document.body).includes('"+last+"'))"))
	if rows := mustFunc(browser.Eval[int](c.page, "document.querySelectorAll('tbody tr').length"))(c.t); rows > 300 {
		c.t.Errorf("%d rows are drawn", rows)
	}
}
