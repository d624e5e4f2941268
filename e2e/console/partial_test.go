package console

import (
	"net/http"
	"syscall"
	"testing"
	"time"

	"github.com/rollcall-fleet/rollcall/e2e/harness"
	"github.com/rollcall-fleet/rollcall/e2e/harness/must"
	"github.com/rollcall-fleet/rollcall/e2e/harness/testfleet"
	"github.com/rollcall-fleet/rollcall/e2e/harness/webconsole"
	"github.com/rollcall-fleet/rollcall/envoy"
	"github.com/rollcall-fleet/rollcall/internal/localfleet"
)

func TestReleaseConsoleMarksWhatItsServerDoesNotKnow(t *testing.T) {
	harness.Parallel(t)
	p := harness.NewPair(t)
	p.AddEnvoy(envoy.DeltaADS, "--node-id", "edge-1", "--server", p.At[0].HTTP)
	p.AddNamedEnvoyAt(1, "edge-2")
	p.AwaitUpstreams(p.AddUpstream())
	caller := testfleet.NewClient(p.Addresses.Listener, true)
	t.Cleanup(caller.Close)
	localfleet.StartLoad(harness.ContextFor(t, 5*time.Minute), caller, 10)
	c := webconsole.Open(p.Fleet)
	c.Visit("#/services/myservice?tab=topology")
	c.Until("/edge-1[^]*edge-2/.test(document.querySelector('.topology')?.textContent)")
	c.AwaitText("1 of 2 Envoys report their callers to this EDS server")

	const runsOfRequests = "document.querySelector('[data-chart=Requests] .trace-line')?.getAttribute('d').split('M').length - 1"
	c.Until(runsOfRequests + " === 1")
	// A whole minute would dilute the rate to 2 or 3, and the reports that the pause holds up would multiply it.
	const hasTrueRate = `/Requests ([6-9]|1[0-3])(\.\d+)? per second \d+ in the last [12]0 seconds/.test(says(document.body))`
	c.Until(hasTrueRate)
	must.NoError(t, p.Servers[0].Signal(syscall.SIGSTOP))
	time.Sleep(25 * time.Second) // A pause must last for more than one and a half points to leave a gap.
	must.NoError(t, p.Servers[0].Signal(syscall.SIGCONT))
	c.AwaitText("Requests – Not measured yet")
	c.Until(hasTrueRate)
	c.Until(runsOfRequests + " === 2")
	c.AwaitText("this EDS server has received reports for only")

	p.Servers[1].Kill()
	c.AwaitText("there is no response from the EDS server " + p.At[1].Gossip)
	c.AssertNoScriptErrors()
}

func TestConsoleNamesAnEnvoyThatALostServerHasStranded(t *testing.T) {
	harness.Parallel(t)
	p := harness.NewPair(t)
	drained := localfleet.LoopbackAddr(p.AddUpstream().Port)
	p.AddUpstream()
	p.AwaitServed(p.Service, 2)
	p.AddExtraEnvoy(p.At[1], envoy.DeltaADS, "--node-id", "edge-2", "--server", p.At[0].HTTP+","+p.At[1].HTTP)
	c := webconsole.Open(p.Fleet)
	c.Visit("#/envoys")
	awaitRow(c, "edge-2", "✓ running")
	awaitRow(c, "edge-2", "✓ all")

	p.Servers[1].Kill()
	awaitRow(c, "edge-2", "✕ running without an EDS server")
	p.RequestOverride(http.StatusOK, http.MethodPatch, drained, `{"state":"drain"}`)
	c.Visit("#/")
	c.Click("EDS server "+p.At[1].Gossip+" does not respond", "Dismiss")
	c.Submit("Dismiss")
	c.Visit("#/services/myservice")
	c.Until("/on this page are partial:[^.]*edge-2/.test(says(document.body))")
	c.Visit("#/services/myservice/" + drained)
	c.AwaitText("Not safe to stop: this endpoint may still receive requests")

	c.Visit("#/activity")
	c.AwaitText("Envoy edge-2@127.0.0.1 lost its EDS server")
	p.Start(1)
	c.AwaitText("Recovery Envoy edge-2@127.0.0.1 recovered")
	c.AwaitText("Recovery EDS server " + p.At[1].Gossip + " returned")
	c.AwaitText("Problem EDS server " + p.At[1].Gossip + " stopped responding")
	c.AssertNoScriptErrors()
}
