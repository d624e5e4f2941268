package e2e

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/chromedp/chromedp"

	"github.com/rollcall-fleet/rollcall/e2e/browser"
	"github.com/rollcall-fleet/rollcall/envoy"
	"github.com/rollcall-fleet/rollcall/internal/localfleet"
	"github.com/rollcall-fleet/rollcall/internal/testutil/prereq"
)

var chromium browser.Shared

// noMachines is the request that the Machines screen makes and that a fleet without a CA answers with a 404.
const noMachines = "/machines"

// console is a tab with the console of a fleet's EDS server. What cannot be done in time fails
// the test.
type console struct {
	*harness
	page *browser.Page
}

// console opens the console. The test fails if the page complains, or asks another server.
func (h *harness) console() console {
	h.t.Helper()
	prereq.Browser(h.t)
	page, closeTab, err := chromium.Tab()
	if err != nil {
		h.t.Fatal(err)
	}
	h.t.Cleanup(closeTab)
	c := console{h, page}
	c.open("")
	return c
}

// open goes to a screen.
func (c console) open(screen string) {
	c.t.Helper()
	must(c.t, 0, c.page.Do(chromedp.Navigate("http://"+c.Addresses.HTTP+"/"+screen)))
}

func (c console) shows(text string) {
	c.t.Helper()
	must(c.t, 0, c.page.AwaitText(testContext(c.t, waitTimeout), text))
}

func (c console) click(in, name string) {
	c.t.Helper()
	must(c.t, 0, c.page.Click(testContext(c.t, waitTimeout), in, name))
}

func (c console) fill(label, value string) {
	c.t.Helper()
	must(c.t, 0, c.page.Fill(testContext(c.t, waitTimeout), label, value))
}

// answer has the page take its questions as answered, until another page is loaded.
func (c console) answer(yes bool) {
	c.t.Helper()
	mustFunc(browser.Eval[bool](c.page, fmt.Sprintf("window.asked = '', window.confirm = (text) => (window.asked = text, %t), true", yes)))(c.t)
}

// done submits a dialog, and closes it once the change has been sent. It first waits for the dialog, because the page
// behind it can have a button of the same name, and for the preview, which would fail if the change overtook it.
func (c console) done(name string) {
	c.t.Helper()
	must(c.t, 0, c.page.Until(testContext(c.t, waitTimeout),
		"front() !== document.body && !says(front()).includes('Calculating the effect')"))
	c.click("", name)
	must(c.t, 0, c.page.Until(testContext(c.t, waitTimeout), "press('dialog .buttons [autofocus]')"))
}

// asked waits for a question with this text, and forgets it.
func (c console) asked(text string) {
	c.t.Helper()
	must(c.t, 0, c.page.Until(testContext(c.t, waitTimeout), fmt.Sprintf("window.asked.includes(%q) && ((window.asked = ''), true)", text)))
}

// assertNoProblems fails the test if the page asked another server, or complained of anything but these requests.
func (c console) assertNoProblems(but ...string) {
	c.t.Helper()
	for _, complaint := range c.page.TakeProblems("http://" + c.Addresses.HTTP + "/") {
		if !slices.ContainsFunc(but, func(path string) bool { return strings.HasSuffix(complaint, path) }) {
			c.t.Errorf("the page complained: %s", complaint)
		}
	}
}

// Each action of an operator works, and the console says what it did.
func TestEveryActionOfTheConsole(t *testing.T) {
	t.Parallel()
	h := newHarness(t)
	h.eds()
	h.envoy(envoy.GRPC)
	a, b, d := h.upstream(), h.upstream(), h.upstream()
	h.awaitUpstreams(a, b, d)
	c := h.console()
	c.open("#/services/myservice")
	c.shows("3 of 3 in service")

	// change does what to the endpoint of u, and waits until every Envoy has it.
	change := func(u *localfleet.Upstream, what, preview string) {
		t.Helper()
		c.click(local(u.Port), "Change")
		c.click("Action", what)
		if what == "Weight" {
			c.fill("Weight (1", "3")
		}
		c.shows(preview)
		c.click("", what)
		c.shows("1 of 1 Envoy acknowledged")
		c.click("", "Close")
	}
	change(a, "Drain", "1 of 3 endpoints, with 33% of the traffic, will be taken out of service. 1 Envoy will")
	h.awaitUpstreams(b, d)
	change(a, "Undo", "3 of 3 endpoints will be in service")
	h.awaitUpstreams(a, b, d)
	change(a, "Weight", "3 of 3 endpoints will be in service")
	h.awaitWeight(a, 3)
	change(a, "Exclude", "1 of 3 endpoints, with 60% of the traffic, will be taken out of service. 1 Envoy will")
	h.awaitUpstreams(b, d)
	change(a, "Force", "3 of 3 endpoints will be in service")
	h.awaitUpstreams(a, b, d)

	c.click("", "Select "+local(a.Port))
	c.click("", "Select "+local(b.Port))
	c.click("", "Change 2 endpoints")
	c.click("Action", "Drain")
	c.shows("2 of 3 endpoints")
	c.click("", "Drain")
	c.shows("No Envoy sends new requests to these endpoints")
	c.click("", "Close")
	h.awaitUpstreams(d)

	c.open("#/overrides")
	for _, u := range []*localfleet.Upstream{a, b} {
		c.click(local(u.Port), "Revoke")
		c.shows("endpoints will be in service")
		c.done("Revoke")
	}
	c.shows("There are no active overrides")
	h.awaitUpstreams(a, b, d)

	c.open("#/services/myservice")
	list := func(how, hosts string) {
		t.Helper()
		c.click("", "Pin or add endpoints")
		c.click("Pin serve only", how)
		c.fill("Endpoints", hosts)
		c.done("Save")
	}
	list("Pin", local(a.Port)+"\n"+local(b.Port))
	h.awaitUpstreams(a, b)
	c.click("", "Unpin")
	c.shows("3 of 3 endpoints will be in service")
	c.done("Remove")
	h.awaitUpstreams(a, b, d)
	other := h.unroutedUpstream()
	list("Add", local(other.Port))
	h.awaitUpstreams(a, b, d, other)
	c.click("", "Remove the manual list")
	c.done("Remove")
	h.awaitUpstreams(a, b, d)

	c.open("#/routes")
	c.click("", "Set a route")
	c.fill("Host, or host and path", "shop.example.org/api")
	c.fill("Service, or several", "myservice")
	c.shows("shop.example.org/api will be routed to myservice (currently no service)")
	c.done("Save")
	c.shows("shop.example.org /api myservice")
	c.answer(true)
	c.click("shop.example.org", "Revoke")
	c.shows("shop.example.org/api will be routed to no service (currently myservice)")
	c.done("Revoke")
	c.asked("No service would handle requests for shop.example.org/api")
	must(t, 0, c.page.Until(testContext(t, waitTimeout), "!document.querySelector('main').innerText.includes('shop.example.org')"))

	c.open("#/")
	for _, u := range []*localfleet.Upstream{a, b} {
		must(t, 0, u.Signal(syscall.SIGSTOP))
	}
	c.click("", "Remove the unreachable endpoints")
	h.eventually("envoy lets go of them", func(ctx context.Context) error {
		healthy, err := h.Admin.HealthyAddrs(ctx, localfleet.Backend)
		if err == nil && len(healthy) != 1 {
			err = fmt.Errorf("envoy uses %q", healthy)
		}
		return err
	})
	c.assertNoProblems()
}
