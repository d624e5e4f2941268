package failure

import (
	"context"
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/rollcall-fleet/rollcall/e2e/harness"
	"github.com/rollcall-fleet/rollcall/e2e/harness/must"
	"github.com/rollcall-fleet/rollcall/envoy"
	"github.com/rollcall-fleet/rollcall/internal/localfleet"
)

// serverWithClient returns the server to which an Envoy is connected.
func serverWithClient(p *harness.Pair) int {
	p.T.Helper()
	at := -1
	p.Eventually("a server that envoy is connected to", func(ctx context.Context) error {
		for i, api := range p.APIs {
			body, err := api.Expect(ctx, http.StatusOK, http.MethodGet, "/clients", "")
			if err != nil {
				return err
			}
			if strings.Contains(body, p.Service) {
				at = i
				return nil
			}
		}
		return fmt.Errorf("there is none")
	})
	return at
}

// The server of an Envoy is killed. Envoy gets new overrides from the other server, which also has
// those made at the first one.
func TestAnEnvoyMovesToAnotherServer(t *testing.T) {
	harness.Parallel(t)
	for _, api := range []envoy.API{envoy.GRPC, envoy.DeltaADS, envoy.REST} {
		t.Run(string(api), func(t *testing.T) {
			harness.Parallel(t)
			p := harness.NewPair(t)
			a, b, c := p.AddUpstream(), p.AddUpstream(), p.AddUpstream()
			p.AwaitServed(p.Service, 3) // A server rejects an override for a process that it does not know.
			p.AddEnvoyOfBoth(api)
			p.AwaitEndpoints(a, b, c)
			at := serverWithClient(p)
			p.Patch(at, a.ID, `{"state":"exclude","reason":"test"}`)
			p.AwaitEndpoints(b, c)
			p.AwaitOverrides(a.ID)
			load := p.StartLoad()
			p.Servers[at].Kill()
			killed := time.Now()
			p.Patch(1-at, b.ID, `{"state":"exclude"}`)
			p.AwaitEndpoints(c)
			t.Logf("it follows the other server %s after the kill", time.Since(killed).Round(time.Millisecond))
			harness.AwaitAnswers(t, 200, load)
			p.AssertNoFailures(load)
		})
	}
}

// Servers are killed under load, one and then both. No request fails, all overrides exist after the
// restart, and Envoy receives changes again.
func TestKilledServersLoseNoRequestAndNoOverride(t *testing.T) {
	harness.Parallel(t)
	p := harness.NewPair(t)
	a, b, c := p.AddUpstream(), p.AddUpstream(), p.AddUpstream()
	p.AwaitServed(p.Service, 3) // An incomplete first list would count as a change of Envoy's hosts.
	p.AddEnvoyOfBoth(envoy.GRPC)
	p.AwaitEndpoints(a, b, c)
	load := p.StartLoad()
	p.Patch(0, a.ID, `{"state":"exclude"}`)
	p.AwaitEndpoints(b, c)
	p.Servers[0].Kill()
	p.Patch(1, "10.9.9.9:80", `{"state":"drain"}`) // stored while the other one is down
	p.Start(0)
	p.AwaitReady(0)
	p.AwaitOverrides(a.ID, "10.9.9.9:80")

	p.Patch(0, "10.9.9.8:80", `{"state":"drain"}`)
	for i := range p.Servers {
		p.Servers[i].Kill()
	}
	time.Sleep(2 * time.Second) // This is how long the load runs without any EDS server.
	for i := range p.Servers {
		p.Start(i)
	}
	for i := range p.Servers {
		p.AwaitReady(i)
	}
	p.AwaitOverrides(a.ID, "10.9.9.9:80", "10.9.9.8:80")
	p.Patch(1, b.ID, `{"state":"exclude"}`)
	p.AwaitEndpoints(c)
	p.AssertNoFailures(load)
	if changes := must.Get(p.Admin.MembershipChanges(harness.Context(t), localfleet.Backend))(t); changes > 5 {
		t.Errorf("the hosts of envoy changed %d times: it saw a list that was not the truth", changes)
	}
}
