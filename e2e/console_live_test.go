package e2e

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
	"github.com/rollcall-fleet/rollcall/envoy"
	"github.com/rollcall-fleet/rollcall/internal/auth"
)

// showsDeaths kills n upstreams one after the other, and returns how long each took from the kill
// to the screen, the shortest first. Time in which the machine stalled does not count.
func (c console) showsDeaths(n int) []time.Duration {
	c.t.Helper()
	c.open("#/services/myservice")
	var took []time.Duration
	stalls := startStallMeter(c.t)
	for range n {
		u := c.upstream()
		c.shows(local(u.Port) + " ● up")
		mustFunc(browser.Eval[bool](c.page, fmt.Sprintf(`new MutationObserver((_, self) => {
			if (!document.body.innerText.match(/%s\s+✕/)) return
			self.disconnect()
			window.died = Date.now()
		}).observe(document.body, { subtree: true, childList: true, characterData: true }) ?? true`, local(u.Port))))(c.t)
		since := time.Now()
		u.Kill()
		must(c.t, 0, c.page.Until(testContext(c.t, waitTimeout), fmt.Sprintf("window.died >= %d", since.UnixMilli())))
		at := mustFunc(browser.Eval[int64](c.page, "window.died"))(c.t)
		took = append(took, stalls.elapsed(since, time.UnixMilli(at)))
	}
	slices.Sort(took)
	return took
}

func TestConsoleShowsADeathWithoutAReload(t *testing.T) { // alone, since it measures
	h := newHarness(t)
	h.eds()
	h.envoy(envoy.GRPC)
	h.upstream()
	h.awaitServedCount(h.Service, 1)
	c := h.console()
	took := c.showsDeaths(3)
	t.Logf("on the screen after %s", took)
	if worst := took[len(took)-1]; worst > 2*time.Second {
		t.Errorf("a death was on the screen after %s", worst)
	}
	c.assertNoProblems()
}

// While the EDS server is away, the console says how old it is. Then it catches up by itself.
func TestConsoleSurvivesItsServer(t *testing.T) {
	t.Parallel()
	h := newHarness(t)
	eds := h.eds()
	a, b := h.upstream(), h.upstream()
	c := h.console()
	c.open("#/services/myservice")
	c.shows("2 of 2 in service")
	eds.Kill()
	c.shows("This page shows data from")
	c.shows("2 of 2 in service")
	b.Kill()
	h.eds()
	c.shows("1 of ")
	c.shows(local(a.Port) + " ● up")
	must(t, 0, c.page.Until(testContext(t, waitTimeout), "!says(document.body).includes('Connection lost')"))
}

func TestSecondOperatorAtTheConsoleLearnsOfTheFirst(t *testing.T) {
	t.Parallel()
	h := newHarness(t)
	h.eds()
	a, _ := h.upstream(), h.upstream()
	h.awaitServedCount(h.Service, 2) // A dialog calculates its preview only once.
	c := h.console()
	c.open("#/services/myservice")
	c.click(local(a.Port), "Change")
	c.shows("1 of 2 endpoints")
	h.override(200, "PATCH", local(a.Port), `{"state":"exclude","reason":"disk errors"}`, "X-Rollcall-Actor", "ann")
	c.click("", "Drain")
	c.shows("ann has set an override: exclude (disk errors). Close this dialog and review")
	if body := h.request(200, "GET", "/overrides", ""); strings.Contains(body, "drain") {
		t.Errorf("both are in force: %s", body)
	}

	set := func(reason string) {
		t.Helper()
		h.send(200, "PUT", "/routes/shop?reason="+reason, `{"service":"myservice"}`, "X-Rollcall-Actor", "ann")
	}
	c.open("#/routes")
	c.click("", "Set a route")
	c.fill("Host, or host and path", "shop")
	c.fill("Service, or several", "myservice")
	set("new")
	c.click("", "Save")
	c.shows("ann has set an override: shop routed to myservice (new). Close this dialog and review")
	c.click("", "Close")
	c.click("shop", "Edit")
	c.shows("Set a route ✕ Host, or host and path")
	set("newer")
	c.click("", "Save")
	c.shows("ann has set an override: shop routed to myservice (newer). Close this dialog and review")
	c.click("", "Close")
	c.click("shop", "Edit")
	c.shows("ann has set an override: shop routed to myservice (newer). Your change replaces it.")
	c.click("", "Save")
	c.shows("ann has set an override: shop routed to myservice (newer). Your change replaced it.")
}

// A field that is emptied by mistake takes nothing out of service, as with the commands.
func TestConsoleAsksBeforeNoEndpointIsLeft(t *testing.T) {
	t.Parallel()
	h := newHarness(t)
	h.eds()
	a, b := h.upstream(), h.upstream()
	c := h.console()
	c.open("#/services/myservice")
	c.shows("2 of 2 in service")
	h.override(200, "PATCH", local(a.Port), `{"load_balancing_weight":7}`)
	c.answer(false)

	c.click("", "Pin or add endpoints")
	c.shows("Endpoints (one ip:port per line)") // the table behind it has the same name
	c.fill("Endpoints (one", "")
	c.click("", "Save")
	c.asked("myservice would have no endpoints in service")
	c.click("", "Close")

	c.click(local(a.Port), "Change")
	c.click("Action", "Weight")
	c.fill("Weight (1", "")
	c.shows("load_balancing_weight is 0: want 1 to 65535")
	c.click("", "Weight")
	c.click("", "Close")

	c.click("", "Select "+local(a.Port))
	c.click("", "Select "+local(b.Port))
	c.click("", "Change 2 endpoints")
	c.click("Action", "Drain")
	c.shows("No endpoints will remain")
	c.click("", "Drain")
	c.asked("myservice would have no endpoints in service")
	if body := h.request(200, "GET", "/overrides", ""); strings.Count(body, `"id"`) != 1 || !strings.Contains(body, `"load_balancing_weight":7`) {
		t.Errorf("in force is %s", body)
	}
	c.answer(true)
	c.click("", "Drain")
	c.shows("The change is active. It affects no connected Envoy")
	c.click("", "Close")
	c.shows("0 of 2 in service")
}

func TestConsoleShowsTheSettingsOfAService(t *testing.T) {
	t.Parallel()
	h := newHarness(t)
	h.eds("--near", "zone")
	h.upstream("--az", "a")
	h.upstream("--az", "b")
	h.envoy(envoy.GRPC, "--zone", "a")
	h.awaitServedCount(h.Service, 2)
	c := h.console()
	c.open("#/services/myservice")
	c.shows("2 of 2 in service")
	c.shows("zone a keeps 50 % of its requests, the rest goes to b")
	h.send(200, "PATCH", "/edsservice/myservice", `{"protocol":"h2","lb_policy":"random","reason":"gRPC"}`, "X-Rollcall-Actor", "ann")
	c.shows("Override by ann: protocol h2, load balancing random (gRPC). No expiry.")
	c.open("#/overrides")
	c.shows("myservice settings protocol h2, load balancing random never ann gRPC")
	c.assertNoProblems()
}

// A viewer sees no actions, and is asked for a token again when the server no longer takes theirs.
func TestConsoleAsksForAToken(t *testing.T) {
	t.Parallel()
	h := newHarness(t)
	file := t.TempDir() + "/tokens"
	token, line, err := auth.NewToken(auth.Identity{Name: "vera", Role: auth.Viewer})
	must(t, 0, err)
	must(t, 0, os.WriteFile(file, []byte(line), 0o600))
	h.eds("--http-tokens", file)
	u := h.upstream()
	c := h.console()
	c.open("#/services/myservice")
	login := func(token string) {
		t.Helper()
		c.fill("Token", token)
		c.click("", "Log in")
	}
	c.shows("This EDS server requires authentication")
	login("wrong")
	c.shows("the token is not known here")
	login(token)
	c.shows(local(u.Port))
	c.shows("Topology")
	if n, err := browser.Eval[int](c.page, "document.querySelectorAll('main button, main input[type=checkbox]').length"); n > 0 || err != nil {
		t.Errorf("a viewer has %d actions, %v", n, err)
	}
	if where, err := browser.Eval[string](c.page, "location.href + JSON.stringify(localStorage)"); strings.Contains(where, token) || err != nil {
		t.Errorf("the token is in %s, %v", where, err)
	}
	must(t, 0, os.WriteFile(file, []byte(otherToken(t)), 0o600))
	c.shows("This EDS server requires authentication")
}

// The bar of a change fills as Envoys acknowledge it, and names the one that hangs.
func TestConsoleNamesTheEnvoyThatIsBehind(t *testing.T) {
	t.Parallel()
	h := newHarness(t)
	h.eds()
	h.envoy(envoy.GRPC)
	e := twoEnvoys{h, h.beside(envoy.DeltaADS, "--node-id", "edge-7")}
	a, b := e.upstream(), e.upstream()
	e.awaitUpstreams(a, b)
	e.acked(a.Port, client.Acked{Have: 2, Of: 2})
	c := e.console()
	c.open("#/services/myservice")
	c.click(local(a.Port), "Change")
	c.shows("1 of 2 endpoints")
	e.signal(syscall.SIGSTOP) // This comes as late as possible, because the EDS server disconnects a hung Envoy after a while.
	c.click("", "Drain")
	c.shows("1 of 2 Envoys acknowledged Waiting for: edge-7")
	e.signal(syscall.SIGCONT)
	c.shows("2 of 2 Envoys acknowledged ✓ No Envoy sends new requests to these endpoints")
	c.assertNoProblems()
}
