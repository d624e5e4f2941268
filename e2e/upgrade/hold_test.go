package upgrade

import (
	"net/http"
	"testing"
	"time"

	"github.com/rollcall-fleet/rollcall/e2e/harness"
	"github.com/rollcall-fleet/rollcall/e2e/harness/mixed"
	"github.com/rollcall-fleet/rollcall/e2e/harness/must"
	"github.com/rollcall-fleet/rollcall/envoy"
	"github.com/rollcall-fleet/rollcall/internal/localfleet"
)

// Release 0.5.0 does not know "hold". Its Envoys fail requests at once, but it must serve the endpoints and keep the setting.
func TestReleaseHoldSurvivesAnOlderServerAndADowngrade(t *testing.T) {
	harness.Parallel(t)
	release := harness.Release(t, "0.5.0")
	f := mixed.New(t, harness.Binary)
	f.AddDynamicEnvoy(envoy.DeltaADS)
	f.StartServer(1, release)
	at := harness.FreeAddresses(t)
	at.HTTP, at.XDS = f.At[1].HTTP, f.At[1].XDS
	behindSecond := harness.NewAt(t, at)
	behindSecond.AddDynamicEnvoy(envoy.DeltaADS)
	app := f.AddUnregisteredApp()
	register := func() *localfleet.Process {
		f.Binary = harness.Binary
		p := f.StartRollcall(t.TempDir(), "register", "--service", f.Service, "--address", localfleet.LoopbackAddr(app.Port),
			"--hold", "50s", "--join", f.Addresses.Gossip, "--fleet", f.Pool, "--drain-timeout", "1s")
		f.AwaitServed(f.Service, 1)
		behindSecond.AwaitServiceUpstreams(f.Service, app)
		return p
	}
	post := func(h *harness.Fleet) func(int) { // It gives up before a hold ends.
		return h.StartPost(harness.ContextFor(t, 45*time.Second), "http://"+h.Addresses.Listener, "order")
	}

	must.NoError(t, register().Stop(harness.Context(t)))
	f.AwaitStandIn()
	held := post(f.Fleet)
	f.AwaitHeld(1)
	behindSecond.AwaitHealthyCount(f.Service, 0)
	post(behindSecond)(http.StatusServiceUnavailable)
	registrar := register()
	held(http.StatusOK)
	f.AwaitVerdictAt("all is well", 0, 1)
	f.AwaitCommandAt(1, 2, "set "+f.Service+" --hold 60s", "hold is not a field that can be set")
	f.AwaitCommandAt(0, 0, "set "+f.Service+" --hold 60s --wait")

	replaceSecondServer(f, harness.Binary)
	awaitSettings(f, 1, map[string]string{"hold": "1m0s"})
	f.AwaitCommandAt(1, 0, "clients -o json", `"can_hold": true`)
	f.AwaitCommandAt(1, 0, "set "+f.Service+" --hold 60s --wait")
	must.NoError(t, registrar.Stop(harness.Context(t)))
	behindSecond.AwaitStandIn()
	held = post(behindSecond)
	behindSecond.AwaitHeld(1)

	replaceSecondServer(f, release)
	held(http.StatusServiceUnavailable)
	register()
	f.RequestAt(f.APIs[1], http.MethodPatch, "/edsservice/"+f.Service, `{"compress":true}`)
	want := map[string]string{"hold": "1m0s", "compress": "true"}
	awaitSettings(f, 0, want)
	replaceSecondServer(f, harness.Binary)
	awaitSettings(f, 1, want)
}

func TestReleaseOlderServerPassesOnTheHoldOfAContainer(t *testing.T) {
	harness.Parallel(t)
	f := mixed.New(t, harness.Release(t, "0.5.0"))
	f.StartAgent(harness.Binary).Engine.Add(f.Service, f.AddUnregisteredApp(), "rollcall.hold", "30s")
	f.AwaitServedCount(f.Service, 1)
	f.StartServer(1, harness.Binary)
	awaitSettings(f, 1, map[string]string{"hold": "30s"})
}
