package console

import (
	"fmt"
	"os"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/rollcall-fleet/rollcall/client"
	"github.com/rollcall-fleet/rollcall/e2e/browser"
	"github.com/rollcall-fleet/rollcall/e2e/harness"
	"github.com/rollcall-fleet/rollcall/e2e/harness/must"
	"github.com/rollcall-fleet/rollcall/e2e/harness/webconsole"
	"github.com/rollcall-fleet/rollcall/envoy"
	"github.com/rollcall-fleet/rollcall/internal/auth"
	"github.com/rollcall-fleet/rollcall/internal/localfleet"
)

// showsDeaths kills n upstreams one after the other, and returns how long each took from the kill
// to the screen, the shortest first. Time in which the machine stalled does not count.
func showsDeaths(c webconsole.Tab, n int) []time.Duration {
	c.T.Helper()
	c.Visit("#/services/myservice")
	var took []time.Duration
	stalls := harness.StartStallMeter(c.T)
	for range n {
		u := c.AddUpstream()
		c.AwaitText(localfleet.LoopbackAddr(u.Port) + " ● up")
		must.Get(browser.Eval[bool](c.Page, fmt.Sprintf(`new MutationObserver((_, self) => {
			if (!document.body.innerText.match(/%s\s+✕/)) return
			self.disconnect()
			window.died = Date.now()
		}).observe(document.body, { subtree: true, childList: true, characterData: true }) ?? true`, localfleet.LoopbackAddr(u.Port))))(c.T)
		since := time.Now()
		u.Kill()
		must.NoError(c.T, c.Page.Until(harness.Context(c.T), fmt.Sprintf("window.died >= %d", since.UnixMilli())))
		at := must.Get(browser.Eval[int64](c.Page, "window.died"))(c.T)
		took = append(took, stalls.Elapsed(since, time.UnixMilli(at)))
	}
	slices.Sort(took)
	return took
}

func TestConsoleShowsADeathWithoutAReload(t *testing.T) {
	harness.Alone(t)
	h := harness.New(t)
	h.AddEDS()
	h.AddEnvoy(envoy.GRPC)
	h.AddUpstream()
	h.AwaitServedCount(h.Service, 1)
	c := webconsole.Open(h)
	took := showsDeaths(c, 3)
	t.Logf("on the screen after %s", took)
	if worst := took[len(took)-1]; worst > 2*time.Second {
		t.Errorf("a death was on the screen after %s", worst)
	}
	c.AssertNoProblems()
}

// While the EDS server is away, the console says how old it is. Then it catches up by itself.
func TestConsoleSurvivesItsServer(t *testing.T) {
	harness.Parallel(t)
	h := harness.New(t)
	eds := h.AddEDS()
	a, b := h.AddUpstream(), h.AddUpstream()
	c := webconsole.Open(h)
	c.Visit("#/services/myservice")
	c.AwaitText("2 of 2 in service")
	eds.Kill()
	c.AwaitText("This page shows data from")
	c.AwaitText("2 of 2 in service")
	b.Kill()
	h.AddEDS()
	c.AwaitText("1 of ")
	c.AwaitText(localfleet.LoopbackAddr(a.Port) + " ● up")
	must.NoError(t, c.Page.Until(harness.Context(t), "!says(document.body).includes('Connection lost')"))
}

func TestSecondOperatorAtTheConsoleLearnsOfTheFirst(t *testing.T) {
	harness.Parallel(t)
	h := harness.New(t)
	h.AddEDS()
	a, _ := h.AddUpstream(), h.AddUpstream()
	h.AwaitServedCount(h.Service, 2) // A dialog calculates its preview only once.
	c := webconsole.Open(h)
	c.Visit("#/services/myservice")
	c.Click(localfleet.LoopbackAddr(a.Port), "Change")
	c.AwaitText("1 of 2 endpoints")
	h.RequestOverride(200, "PATCH", localfleet.LoopbackAddr(a.Port), `{"state":"exclude","reason":"disk errors"}`, "X-Rollcall-Actor", "ann")
	c.Click("", "Drain")
	c.AwaitText("ann has set an override: exclude (disk errors). Close this dialog and review")
	if body := h.Request(200, "GET", "/overrides", ""); strings.Contains(body, "drain") {
		t.Errorf("both are in force: %s", body)
	}

	set := func(reason string) {
		t.Helper()
		h.RequestWithHeaders(200, "PUT", "/routes/shop?reason="+reason, `{"service":"myservice"}`, "X-Rollcall-Actor", "ann")
	}
	c.Visit("#/routes")
	c.Click("", "Set a route")
	c.Fill("Host, or host and path", "shop")
	c.Fill("Service, or several", "myservice")
	set("new")
	c.Click("", "Save")
	c.AwaitText("ann has set an override: shop routed to myservice (new). This route exists")
	c.Click("", "Close")
	c.Click("shop", "Edit")
	c.AwaitText("Your change replaces it.")
	set("newer")
	c.Click("", "Save")
	c.AwaitText("ann has set an override: shop routed to myservice (newer). Close this dialog and review")
	c.Click("", "Close")
	c.Click("shop", "Edit")
	c.AwaitText("ann has set an override: shop routed to myservice (newer). Your change replaces it.")
	c.Click("", "Save")
	c.AwaitText("ann has set an override: shop routed to myservice (newer). Your change replaced it.")
}

// A field that is emptied by mistake takes nothing out of service, as with the commands.
func TestConsoleAsksBeforeNoEndpointIsLeft(t *testing.T) {
	harness.Parallel(t)
	h := harness.New(t)
	h.AddEDS()
	a, b := h.AddUpstream(), h.AddUpstream()
	c := webconsole.Open(h)
	c.Visit("#/services/myservice")
	c.AwaitText("2 of 2 in service")
	h.RequestOverride(200, "PATCH", localfleet.LoopbackAddr(a.Port), `{"load_balancing_weight":7}`)
	c.AnswerConfirmations(false)

	c.Click("", "Pin or add endpoints")
	c.AwaitText("Endpoints (one ip:port per line)") // the table behind it has the same name
	c.Fill("Endpoints (one", "")
	c.AwaitText("No endpoints will remain")
	c.Click("", "Save")
	c.AwaitConfirmation("myservice would have no endpoints in service")
	c.Click("", "Close")

	c.Click(localfleet.LoopbackAddr(a.Port), "Change")
	c.Click("Action", "Weight")
	c.Fill("Weight (1", "")
	c.AwaitText("Enter a whole number from 1 to 65535")
	c.Click("", "Weight")
	c.Click("", "Close")

	c.Click("", "Select "+localfleet.LoopbackAddr(a.Port))
	c.Click("", "Select "+localfleet.LoopbackAddr(b.Port))
	c.Click("", "Change 2 endpoints")
	c.Click("Action", "Drain")
	c.AwaitText("No endpoints will remain")
	c.Click("", "Drain")
	c.AwaitConfirmation("myservice would have no endpoints in service")
	if body := h.Request(200, "GET", "/overrides", ""); strings.Count(body, `"id"`) != 1 || !strings.Contains(body, `"load_balancing_weight":7`) {
		t.Errorf("in force is %s", body)
	}
	c.AnswerConfirmations(true)
	c.Click("", "Drain")
	c.AwaitText("The change is active. It affects no connected Envoy")
	c.Click("", "Close")
	c.AwaitText("0 of 2 in service")
}

func TestConsoleShowsTheSettingsOfAService(t *testing.T) {
	harness.Parallel(t)
	h := harness.New(t)
	h.AddEDS("--near", "zone")
	h.AddUpstream("--az", "a")
	h.AddUpstream("--az", "b")
	h.AddEnvoy(envoy.GRPC, "--zone", "a")
	h.AwaitServedCount(h.Service, 2)
	c := webconsole.Open(h)
	c.Visit("#/services/myservice")
	c.AwaitText("2 of 2 in service")
	c.AwaitText("zone a keeps 50 % of its requests, the rest goes to b")
	h.RequestWithHeaders(200, "PATCH", "/edsservice/myservice", `{"protocol":"h2","lb_policy":"random","reason":"gRPC"}`, "X-Rollcall-Actor", "ann")
	c.AwaitText("Override by ann: protocol h2, load balancing random (gRPC). No expiry.")
	c.Visit("#/overrides")
	c.AwaitText("myservice settings protocol h2, load balancing random never ann gRPC")
	c.AssertNoProblems()
}

// A viewer sees no actions, and is asked for a token again when the server no longer takes theirs.
func TestConsoleAsksForAToken(t *testing.T) {
	harness.Parallel(t)
	h := harness.New(t)
	file := t.TempDir() + "/tokens"
	token, line, err := auth.NewToken(auth.Identity{Name: "vera", Role: auth.Viewer})
	must.NoError(t, err)
	must.NoError(t, os.WriteFile(file, []byte(line), 0o600))
	h.AddEDS("--http-tokens", file)
	u := h.AddUpstream()
	c := webconsole.Open(h)
	c.Visit("#/services/myservice")
	login := func(token string) {
		t.Helper()
		c.Fill("Token", token)
		c.Click("", "Log in")
	}
	c.AwaitText("This EDS server requires authentication")
	login("wrong")
	c.AwaitText("the token is not known here")
	login(token)
	c.AwaitText(localfleet.LoopbackAddr(u.Port))
	c.AwaitText("Topology")
	if n, err := browser.Eval[int](c.Page, "document.querySelectorAll('main button, main input[type=checkbox]').length"); n > 0 || err != nil {
		t.Errorf("a viewer has %d actions, %v", n, err)
	}
	if where, err := browser.Eval[string](c.Page, "location.href + JSON.stringify(localStorage)"); strings.Contains(where, token) || err != nil {
		t.Errorf("the token is in %s, %v", where, err)
	}
	must.NoError(t, os.WriteFile(file, []byte(harness.UnrelatedTokens(t)), 0o600))
	c.AwaitText("This EDS server requires authentication")
}

// A dialog names the Envoy that hangs, and shows its result once the EDS server has responded.
func TestConsoleNamesTheEnvoyThatIsBehind(t *testing.T) {
	harness.Parallel(t)
	h := harness.New(t)
	h.AddEDS()
	h.AddEnvoy(envoy.GRPC)
	second := h.AddExtraEnvoy(h.Addresses, envoy.DeltaADS, "--node-id", "edge-7").PID
	a, b := h.AddUpstream(), h.AddUpstream()
	h.AwaitUpstreams(a, b)
	h.AwaitAcked(a.Port, client.Acked{Have: 2, Of: 2})
	c := webconsole.Open(h)
	c.Visit("#/services/myservice")
	c.Click(localfleet.LoopbackAddr(a.Port), "Change")
	c.AwaitText("1 of 2 endpoints")
	must.NoError(t, syscall.Kill(second, syscall.SIGSTOP)) // This comes as late as possible, because the EDS server disconnects a hung Envoy after a while.
	c.Click("", "Drain")
	c.AwaitText("The EDS server has not responded yet. Waiting for: edge-7")
	must.NoError(t, syscall.Kill(second, syscall.SIGCONT))
	c.AwaitText("2 of 2 Envoys acknowledged ✓ No Envoy sends new requests to these endpoints")
	c.AssertNoProblems()
}
