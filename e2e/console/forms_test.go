package console

import (
	"encoding/json"
	"net/http"
	"testing"
	"time"

	"github.com/chromedp/chromedp"
	"github.com/chromedp/chromedp/kb"

	"github.com/rollcall-fleet/rollcall/client"
	"github.com/rollcall-fleet/rollcall/e2e/harness"
	"github.com/rollcall-fleet/rollcall/e2e/harness/must"
	"github.com/rollcall-fleet/rollcall/e2e/harness/webconsole"
	"github.com/rollcall-fleet/rollcall/envoy"
	"github.com/rollcall-fleet/rollcall/internal/localfleet"
)

func TestDialogsOpenWithCurrentValuesAndKeepWhatWasTyped(t *testing.T) {
	harness.Parallel(t)
	h, c, first, _ := openTwoVersions(t)
	resize(c, laptopWidth)

	c.Click("", "Settings")
	c.Fill("request-timeout", "abc")
	c.Fill("Reason", "slow")
	c.Click("", "Save")
	awaitMistake(c, "request-timeout", `request-timeout "abc" is not valid`)
	must.NoError(t, c.Page.Do(chromedp.MouseClickXY(5, 5)))
	c.AnswerConfirmations(false)
	for range 3 { // A browser treats the second Esc in a row differently.
		must.NoError(t, c.Page.Do(chromedp.KeyEvent(kb.Escape)))
		c.AwaitConfirmation("Discard what you have entered?")
	}
	c.Until("!void (location.hash = '#/routes')") // This is what the browser's back button does.
	c.Until("document.querySelector('h1')?.textContent === 'Routes'")
	awaitValue(c, "request-timeout", "abc")
	c.Until("!dispatchEvent(new Event('beforeunload', { cancelable: true }))")
	c.Until("!void (location.hash = '#/services/myservice')")
	c.Fill("request-timeout", "")
	c.Click("", "Save")
	c.AwaitText("There is nothing to change")
	c.AnswerConfirmations(true)
	must.NoError(t, c.Page.Do(chromedp.KeyEvent(kb.Escape)))
	c.Until("!document.querySelector('dialog')")
	c.AnswerConfirmations(false)

	c.Until("!void [...document.querySelectorAll('td button')][0].focus()")
	must.NoError(t, c.Page.Do(chromedp.KeyEvent(kb.Enter)))
	c.AwaitPreview()
	must.NoError(t, c.Page.Do(chromedp.KeyEvent(kb.Escape)))
	c.Until("!document.querySelector('dialog') && document.activeElement.matches('td button')")

	c.Click("", "Pin or add endpoints")
	c.Fill("Endpoints (one", "10.0.0.7")
	awaitMistake(c, "Endpoints (one", "10.0.0.7 is not an IP address with a port")
	closeDialog(c)

	h.Rollcall("drain", h.Service, first, "--for", "4h", "--reason", "disk errors")
	c.Visit("#/overrides")
	c.Click(first, "Edit")
	awaitValue(c, "Reason", "disk errors")
	c.Until("/^(4h|3h 59m) .unchanged/.test(fieldOf('Duration').selectedOptions[0].text) && fieldOf('Drain').checked")
	c.Fill("Reason", "Plattenfehler – 交換")
	c.Fill("Your name", "Zoë Müller 田中")
	c.AwaitText("Your change replaces it")
	c.Submit("Drain")
	c.Until("/in (4h|3h 59m) Zoë Müller 田中 Plattenfehler – 交換/.test(says(document.body))")

	// An edit keeps the expiry even if the browser's clock is wrong, and can remove the reason.
	c.Until("(window.trueNow = Date.now, Date.now = () => trueNow() + 7_200_000)")
	c.Click(first, "Edit")
	c.Click("Action", "Exclude")
	c.Fill("Reason", "")
	c.Submit("Exclude")
	c.Until("Date.now = trueNow")
	var stored struct{ Overrides []client.Override }
	must.NoError(t, json.Unmarshal([]byte(h.Request(http.StatusOK, http.MethodGet, "/overrides", "")), &stored))
	if o := stored.Overrides[0]; o.State != "exclude" || o.Reason != "" || time.Until(o.Until).Round(time.Hour) != 4*time.Hour {
		t.Errorf("the edited override is %+v", o)
	}
	c.Visit("#/audit") // The page has timed its reads by the wrong clock, and forgets them only with the screen.
	c.AwaitText("Plattenfehler")
	c.Visit("#/overrides")

	c.Click(first, "Revoke")
	c.Fill("Reason", "disk replaced TICKET-42")
	c.AwaitPreview()
	c.Click("", "Revoke")
	c.AwaitText("The change is active")
	c.Until("document.querySelector('dialog [autofocus]').dispatchEvent(new MouseEvent('click', { detail: 2, bubbles: true })) || true")
	c.Until("document.querySelector('dialog').open")
	assertStored(c, "/audit", `"actor":"Zoë Müller 田中","reason":"disk replaced TICKET-42"`)
	c.AssertNoScriptErrors()
}

func TestPreviewsAndResultsOfRoutesAndPinsAreTrue(t *testing.T) {
	harness.Parallel(t)
	h := harness.New(t)
	h.AddEDS()
	h.AddDynamicEnvoy(envoy.DeltaADS)
	a, b, api := h.AddUpstream(), h.AddUpstream(), h.AddUpstream("--service", "api")
	h.AwaitServiceUpstreams("api", api)
	h.Rollcall("route", "set", "shop.example.org", h.Service, "--wait")
	c := webconsole.Open(h)
	resize(c, phoneWidth)

	c.Visit("#/routes")
	c.Click("", "Set a route")
	for input, message := range map[string]string{"/api": "Begin with a host", "shop.example.org/api/*": "Leave out /*"} {
		c.Fill("Host, or host and path", input)
		awaitMistake(c, "Host, or host and path", message)
	}
	c.Fill("Host, or host and path", "shop.example.org")
	c.Fill("Service, or several", "api=90% myservice=10%")
	c.AwaitText("This route exists")
	c.Fill("Host, or host and path", "shop.example.org/api")
	c.AwaitText("will be routed to api (weight 90), myservice (weight 10) (currently myservice)")
	c.Fill("Service, or several", "apy")
	awaitMistake(c, "Service, or several", `service "apy" is unknown`)
	c.Fill("Service, or several", "api")
	c.Submit("Save")
	h.AwaitPathUpstreams("shop.example.org", "/api", api)
	c.Click("/api", "Revoke")
	c.AwaitText("shop.example.org/api will be routed to myservice (currently api)")
	c.Submit("Revoke")
	c.Until("!says(document.querySelector('main')).includes('/api')")
	c.AnswerConfirmations(true)
	c.Click("shop.example.org", "Revoke")
	c.AwaitText("will be routed to no service")
	c.Click("", "Revoke")
	c.AwaitText("1 of 1 Envoy acknowledged")
	h.AwaitProxied("shop.example.org", "/", http.StatusNotFound, "")

	c.Visit("#/services/myservice")
	c.Click("", "Pin or add endpoints")
	c.AwaitPreview()
	c.Click("", "Save")
	c.AwaitText("✓ Every Envoy has the change")
	closeDialog(c)
	c.AwaitText("pinned by")
	c.AwaitText("Showing 2 of 2")

	c.Click(localfleet.LoopbackAddr(a.Port), "Change")
	c.Click("Action", "Weight")
	c.Fill("Weight (1", "3")
	c.AwaitText(localfleet.LoopbackAddr(a.Port) + " gets 75% of the requests (currently 50%)")
	closeDialog(c)
	b.Kill()
	c.AwaitText("◐ failing")
	c.Click(localfleet.LoopbackAddr(b.Port), "Change")
	c.Click("Action", "Force")
	c.AwaitText(localfleet.LoopbackAddr(b.Port) + " is failing")
	c.AssertNoScriptErrors()
}

// The steps are those of docs/releases.md.
func TestConsoleFollowsThePageOnReleases(t *testing.T) {
	harness.Parallel(t)
	h := harness.New(t)
	h.AddEDS()
	h.AddEnvoy(envoy.GRPC)
	old := h.AddUpstream()
	h.AwaitUpstreams(old)
	c := webconsole.Open(h)
	c.Visit("#/services/myservice")

	c.Click("", "Split traffic")
	c.Fill("A version that is not running", "2")
	c.Fill("Reason", "release 2")
	c.AwaitText("version=2 gets 0%")
	c.Submit("Split")
	bad := h.AddUpstream("--tag", "version=2")
	c.AwaitText("version=2 gets 0 % of the requests")
	h.AwaitUpstreams(old)

	c.Click("", "Split traffic")
	awaitValue(c, "Reason", "release 2")
	c.Click("At once", "Step by step")
	c.Fill("Steps", "50%/1m, 10%/1m")
	awaitMistake(c, "Steps", "The last step is permanent")
	c.Fill("Steps", "50%/60 min, 100%")
	c.AwaitText("version=2 gets 50%")
	c.Submit("Start")
	h.AwaitUpstreams(old, bad)

	c.Click("", "Split traffic")
	awaitValue(c, "Steps", "50%/1h, 100%")
	c.Click("At once", "At once")
	c.AwaitText("This cancels its remaining steps and its automatic rollback")
	closeDialog(c)
	for _, turn := range []string{"Pause", "Resume"} {
		c.Click("", turn)
		c.Submit(turn)
	}
	c.Until("/step 1 of 2 by [^,]* ago, next step in/.test(says(document.body))")
	c.Click("", "Roll back")
	c.Submit("Roll back")
	h.AwaitUpstreams(old)

	fixed := h.AddUpstream("--tag", "version=3")
	c.AwaitText(localfleet.LoopbackAddr(fixed.Port))
	c.Click("", "Start a new ramp")
	awaitMistake(c, "New version", "version=2 has 0% now, and a ramp would send it requests again")
	closeDialog(c)
	must.NoError(t, bad.Stop(harness.Context(t)))
	c.AwaitText("Its endpoints have stopped")
	c.Click("", "Split traffic")
	awaitValue(c, "version=2 (", "0") // A share outlasts its endpoints, and must stay visible.
	closeDialog(c)
	c.Click("", "Start a new ramp")
	c.Submit("Start")
	c.Click("", "Next step")
	c.Submit("Next step")
	h.AwaitUpstreams(fixed)

	c.Visit("#/activity")
	c.AwaitText("Stop myservice " + localfleet.LoopbackAddr(bad.Port) + " stopped")
	c.AwaitText("Deploy myservice got version 3")

	c.Visit("#/services/myservice")
	must.NoError(t, old.Stop(harness.Context(t)))
	c.Click("", "Roll back")
	c.AwaitText("No endpoints will remain, so every request to this service will fail")
	c.AssertNoScriptErrors()
}

func TestConsoleMovesADatabaseToAnotherCopy(t *testing.T) {
	harness.Parallel(t)
	h := harness.New(t)
	h.AddEDS()
	first := h.AddUpstream()
	h.AwaitServedCount(h.Service, 1)
	c := webconsole.Open(h)
	c.Visit("#/services/myservice")
	c.Click("", "Settings")
	c.AnswerConfirmations(true) // The service has no endpoint until its first copy has been pinned.
	c.Fill("protocol", "tcp")
	c.Submit("Save")
	c.AwaitText("1 of 1 in service · only one copy is served")

	c.Until("![...document.querySelectorAll('main .banner')].some((banner) => /pin/i.test(says(banner)))")

	second := localfleet.LoopbackAddr(h.AddUpstream().Port)
	awaitRow(c, second, "⊘ out")
	must.NoError(t, first.Stop(harness.Context(t)))
	c.Click("", "Choose the copy")
	c.AwaitPreview()
	c.Fill("Endpoint", second)
	c.Submit("Pin")
	awaitRow(c, second, "● up")
	c.AssertNoScriptErrors()
}
