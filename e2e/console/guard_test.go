package console

import (
	"context"
	"fmt"
	"net/http"
	"syscall"
	"testing"

	"github.com/rollcall-fleet/rollcall/e2e/harness"
	"github.com/rollcall-fleet/rollcall/e2e/harness/must"
	"github.com/rollcall-fleet/rollcall/e2e/harness/webconsole"
	"github.com/rollcall-fleet/rollcall/envoy"
	"github.com/rollcall-fleet/rollcall/internal/localfleet"
)

func TestGuardIsReleasedAtBothServersAndEachEventHasItsOwnAuthor(t *testing.T) {
	harness.Parallel(t)
	p := harness.NewPair(t)
	p.AddEnvoy(envoy.GRPC)
	staying, frozen := p.AddUpstream(), []*localfleet.Upstream{p.AddUpstream(), p.AddUpstream()}
	p.AwaitServed(p.Service, 3)
	c := webconsole.Open(p.Fleet)
	c.Visit("#/events")
	c.AwaitText("Showing changes as they happen")
	address := localfleet.LoopbackAddr(staying.Port)
	p.Rollcall("drain", p.Service, address, "--actor", "ann")
	c.AwaitText("⊘ out: drained by ann")
	p.Rollcall("undrain", p.Service, address, "--actor", "bob")
	c.Until("/override removed:[^\\n]* by bob/.test(document.body.innerText)")

	for _, u := range frozen {
		must.NoError(t, u.Signal(syscall.SIGSTOP))
	}
	for _, server := range p.At { // The status cannot tell, because it combines the findings of both servers.
		api := localfleet.NewAPI(server.HTTP)
		p.Eventually("the guard at "+server.HTTP, func(ctx context.Context) error {
			var guard struct{ Hosts []string }
			err := api.Get(ctx, "/guards/myservice", &guard)
			if err == nil && len(guard.Hosts) != len(frozen) {
				err = fmt.Errorf("it keeps %v", guard.Hosts)
			}
			return err
		})
	}
	p.AwaitCommandAt(0, 5, "status", "the guard has kept 2 of 3")
	for _, screen := range []string{"#/", "#/activity", "#/services/myservice"} {
		c.Visit(screen)
		c.AwaitText("(see the manual)")
		c.Until(`document.querySelector('main a[href^="https://"][href$="/docs/alerts.md#rollcallguardactive"]')`)
	}
	c.Click("", "Release the guard")
	c.AwaitText("At the EDS server " + p.At[1].Gossip + ": 2 of 3 endpoints will be taken out of service")
	c.Click("", "Release")
	c.AwaitText("1 of 1 Envoy acknowledged")
	p.AwaitServed(p.Service, 1)
	p.Request(http.StatusNotFound, http.MethodGet, "/guards/myservice", "")

	c.Visit("#/activity")
	c.AwaitText("Guard myservice had unreachable endpoints kept in service")
	c.AwaitText("myservice guard released")
	c.AwaitText("Data from EDS server " + p.At[0].Gossip + ". Switch to: " + p.At[1].Gossip)
	staying.Kill()
	c.AwaitText("Crash myservice " + address + " crashed")
	c.AssertNoScriptErrors()
}
