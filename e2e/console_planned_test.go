package e2e

import (
	"testing"

	"github.com/rollcall-fleet/rollcall/envoy"
)

// Planned work on a zone, and a release, are done from the page alone: each change is previewed, and followed until
// the Envoy has it.
func TestPlannedWorkAtTheConsole(t *testing.T) {
	t.Parallel()
	h := newHarness(t)
	h.eds()
	h.envoy(envoy.GRPC)
	a, b := h.upstream("--az", "a", "--tag", "version=1"), h.upstream("--az", "b", "--tag", "version=2")
	h.upstream("--service", "unasked", "--az", "a")
	h.awaitUpstreams(a, b)
	h.awaitServedCount("unasked", 1) // A dialog calculates its preview only once.
	c := h.console()

	c.open("#/places")
	c.click("zone a", "Drain")
	c.shows("2 endpoints in 2 services. No endpoints will remain for unasked. unasked: 0 of 1 in service (currently 1) myservice: 1 of 2 in service (currently 2)")
	c.answer(true)
	c.click("", "Drain")
	c.asked("Fewer than half of the endpoints would remain in service: unasked (0 of 1)")
	c.shows("1 of 1 Envoy acknowledged ✓ No Envoy sends new requests to these endpoints")
	c.click("", "Close")
	h.awaitUpstreams(b)
	c.click("zone a", "Undrain")
	c.shows("2 endpoints in 2 services. myservice: 2 of 2 in service (currently 1)")
	c.done("Undrain")
	h.awaitUpstreams(a, b)

	c.open("#/services/myservice")
	c.click("", "Split traffic")
	c.fill("version=2", "5")
	c.shows("The other endpoints get 95%. ")
	c.shows("version=2 gets 5%")
	c.done("Split")
	c.shows("version=2 (1 endpoint): 5%")
	c.shows("State Version Since")

	c.click("", "Split traffic")
	c.click("At once", "Step by step")
	c.shows("version=2 gets 5%")
	c.done("Start")
	for _, turn := range []struct{ name, expected, then string }{
		{"Pause", "version=2 gets 5% of the requests until you start the next step", "paused at step 1 of 3"},
		{"Next step", "version=2 gets 25% of the requests immediately, instead of 5%. The next step follows in 30m", "step 2 of 3"},
		{"Roll back", "version=2 gets 0% of the requests. The ramp cannot be resumed", "rolled back"},
	} {
		c.click("", turn.name)
		c.shows(turn.expected)
		c.done(turn.name)
		c.shows(turn.then)
	}
	h.awaitUpstreams(a)
	c.assertNoProblems(noMachines)
}

// The page that is open when something breaks says so, and leads on when its own server is what broke.
func TestOpenConsoleNamesWhatIsWrongAndLeadsToTheOtherServer(t *testing.T) {
	t.Parallel()
	p := newServerPair(t)
	p.envoy(envoy.GRPC)
	p.upstream()
	b := p.upstream()
	watchedPair{p}.awaitServed(p.Service, 2)
	c := p.console()
	c.shows("✓ All is well")
	c.shows("1 Envoy, 2 EDS servers")
	b.Kill()
	c.shows("✕ 1 problem")
	c.shows("myservice: 1 of 2 endpoints went down")
	must(t, 0, c.page.Until(testContext(t, waitTimeout), "document.title.startsWith('✕ 1 problem · ')"))

	p.eds[0].Kill()
	c.shows("This page shows data from")
	c.click("", p.at[1].HTTP)
	c.shows("EDS server " + p.at[0].Gossip)
	c.shows("1 of 2")
}
