package console

import (
	"fmt"
	"net/http"
	"os"
	"testing"

	"github.com/rollcall-fleet/rollcall/e2e/harness"
	"github.com/rollcall-fleet/rollcall/e2e/harness/must"
	"github.com/rollcall-fleet/rollcall/e2e/harness/webconsole"
	"github.com/rollcall-fleet/rollcall/envoy"
	"github.com/rollcall-fleet/rollcall/internal/auth"
)

// everyScreen has the address and the heading of each screen that a fleet without services has.
var everyScreen = []screen{
	{"#/sites", "Sites"}, {"#/routes", "Routes"}, {"#/services", "Services"}, {"#/overrides", "Overrides"},
	{"#/machines", "Machines"}, {"#/envoys", "Envoys"}, {"#/pool?keys=1", "Gossip pool"}, {"#/activity", "Activity"},
	{"#/audit", "Audit log"}, {"#/events", "Events"},
}

// awaitLoaded waits until a screen has its heading, and no longer waits for data.
func awaitLoaded(c webconsole.Tab, heading string) {
	c.T.Helper()
	c.Until(fmt.Sprintf("says(document.querySelector('main h1')).startsWith(%q) && !/Loading…|Querying/.test(says(document.body))", heading))
}

func TestFirstStepsLeadFromAnEmptyFleetToAnAnsweredRequest(t *testing.T) {
	harness.Parallel(t)
	h := harness.New(t)
	h.AddEDS()
	c := webconsole.Open(h)
	for _, s := range append(everyScreen, screen{"#/services/100%", "100%"}, screen{"#/", "No services yet"}) {
		c.Visit(s.at)
		awaitLoaded(c, s.shows)
	}

	c.AwaitText("rollcall upstream -p 8081")
	app := h.AddUpstream()
	c.AwaitText("Start a service ✓ Done Start an Envoy It listens")
	edge := h.AddDynamicEnvoy(envoy.DeltaADS, "--server", h.Addresses.HTTP)
	c.AwaitText("Start an Envoy ✓ Done")
	c.AwaitText("curl -H Host:myservice")
	h.AwaitServiceUpstreams(h.Service, app)
	c.Until("!says(document.body).includes('Get started')")

	must.NoError(t, edge.Stop(harness.Context(t)))
	c.AwaitText("stopped in the last 10 minutes")
	c.Until("says(document.querySelector('h1')).includes('No problems, but 1 Envoy stopped')")
	c.AssertNoScriptErrors()
}

func TestConsoleShowsWhoIsSignedInAndReturnsToTheFormAfterAnyWrongToken(t *testing.T) {
	harness.Parallel(t)
	h := harness.New(t)
	tokens, lines := make(map[auth.Role]string), ""
	for _, role := range []auth.Role{auth.Registrar, auth.Viewer, auth.Operator} {
		token, line, err := auth.NewToken(auth.Identity{Name: "my-" + string(role), Role: role})
		tokens[role], lines = must.Get(token, err)(t), lines+line+"\n"
	}
	file := t.TempDir() + "/tokens"
	must.NoError(t, os.WriteFile(file, []byte(lines), 0o600))
	h.AddEDS("--http-tokens", file)
	c := webconsole.Open(h)
	resize(c, phoneWidth)
	logIn := func(token, then string) {
		t.Helper()
		c.Fill("Token", token)
		c.Click("", "Log in")
		c.AwaitText(then)
	}
	logIn("“"+tokens[auth.Viewer]+"”", "curly quotes")
	logIn(tokens[auth.Registrar], "my-registrar has no role")
	logIn(tokens[auth.Viewer], "my-viewer viewer, read-only")
	c.Click("", "Sign out")
	logIn(tokens[auth.Operator], "my-operator operator")

	c.Visit("api")
	c.Until("innerWidth === 390 && window.ui?.authSelectors.authorized().size === 1")
	c.AssertNoScriptErrors()
}

func TestPhoneTellsLongNamesApartAndNeverShowsStaleDataAsCurrent(t *testing.T) {
	harness.Parallel(t)
	h := harness.New(t)
	server := h.AddEDS()
	const prefix = "customer-billing-reconciliation-export-worker-eu-west-prod-"
	for i := range 14 {
		h.Request(http.StatusCreated, http.MethodPost, fmt.Sprintf("/edsservice/%s%02d", prefix, i),
			harness.WeightedHosts(map[string]int{fmt.Sprintf("127.0.0.1:%d", 9000+i): 1}))
	}
	c := webconsole.Open(h)
	for _, width := range []int64{laptopWidth, phoneWidth} {
		resize(c, width)
		for _, address := range []string{"#/", "#/machines/127.0.0.1", "#/services"} {
			c.Visit(address)
			c.AwaitText(prefix + "01")
			c.Until(isReadable)
		}
	}
	c.Until("scrollTo(0, 1e6) ?? scrollY > 0")
	c.Until("click('', 'Overview')")
	c.Until("document.querySelector('.headline') && scrollY === 0")

	c.Visit("#/services?q=prod-07+")
	c.AwaitText("Showing 1 of 14")

	// A screen whose code fails must not stop the rest of the page.
	c.AssertNoScriptErrors()
	c.Visit("#/services")
	c.AwaitText("Showing 14 of 14")
	c.Until("(window.lower = String.prototype.trim, String.prototype.trim = function () { " +
		"if (new Error().stack.includes('search.js')) throw new Error('a bug'); return lower.call(this) })")
	c.AwaitText("This page cannot be shown, because of an error in the console")
	server.Kill()
	c.AwaitText("Connection lost")
	c.Until("String.prototype.trim = lower")
	c.AwaitText(prefix + "13")
	c.Until("(scrollTo(0, 1e6), scrollY > 0 && isInView(document.querySelector('.truth p')) && document.querySelector('main.stale'))")
}

// isReadable is true if the page is no wider than its window, no table or cell cuts off its text, and no row is as tall as it would be
// with a few letters on each line.
const isReadable = `document.documentElement.scrollWidth <= innerWidth &&
	[...document.querySelectorAll('.scroll:has(table), td')].every((box) => box.scrollWidth <= box.clientWidth + 1) &&
	[...document.querySelectorAll('td')].every((td) => td.clientHeight < 200)`
