package draining

import (
	"context"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/rollcall-fleet/rollcall/e2e/harness"
	"github.com/rollcall-fleet/rollcall/e2e/harness/lan"
	"github.com/rollcall-fleet/rollcall/e2e/harness/must"
	"github.com/rollcall-fleet/rollcall/e2e/harness/testfleet"
	"github.com/rollcall-fleet/rollcall/internal/localfleet"
	"github.com/rollcall-fleet/rollcall/internal/testutil/prereq"
)

// No rollcall process can see the application's connections, so only Envoy's load reports show the request.
func TestDrainOnAnotherMachineWaitsForALongRequestWithTwoServers(t *testing.T) {
	harness.Parallel(t)
	prereq.Program(t, "curl", "curl")
	const first, second, machine = "10.0.0.5", "10.0.0.6", "10.0.0.7"
	m := lan.New(t, first, second, machine)
	apis := make(map[string]*localfleet.API)
	for _, host := range []string{first, second} {
		m.StartOn(host, strings.ReplaceAll("rollcall eds --insecure --gossip IP:7946 --xds IP:18000 --http IP:8080", "IP", host)+
			" --join 10.0.0.5,10.0.0.6")
		apis[host] = localfleet.NewAPIVia(m.Addr(host)+":8080", m.Dialer(machine))
	}
	for host, peer := range map[string]string{first: second, second: first} {
		m.Eventually(apis[host].Ready)
		m.Eventually(harness.HasPolledPeer(apis[host], m.Addr(peer)+":7946"))
	}
	harness.AwaitLog(t, m.StartOn(first, "rollcall envoy run --dynamic --eds 10.0.0.5:18000,10.0.0.6:18000"), "Envoy takes requests")

	m.WriteFile("app.py", strings.Replace(heldServer, "127.0.0.1", m.Addr(machine), 1))
	app := m.StartOn(machine, "python3 app.py 9000")
	api, registration := apis[first], "/register/shop/"+m.Addr(machine)+":9000"
	caller := testfleet.NewClientVia(localfleet.DefaultAddresses().Listener, false, m.Dialer(first)).WithHost("shop")
	m.Eventually(func(ctx context.Context) error {
		// A registration has no effect until the application listens, so it is repeated.
		must.Get(api.Expect(ctx, http.StatusOK, http.MethodPut, registration, ""))(t)
		if a := caller.Get(ctx); a.Status != http.StatusOK {
			return a.Failure()
		}
		return nil
	})
	answer := make(chan localfleet.Answer, 1)
	go func() { answer <- caller.WithTimeout(harness.Timeout).WithPath("/slow").Get(t.Context()) }()
	harness.AwaitLog(t, app, "asked")
	m.Eventually(harness.Responds(api, "/edsservice/shop", `"in_flight":1`)) // Envoy reports a new cluster only after a delay.

	drain := m.StartOn(machine, "curl -sS --noproxy '*' -X DELETE 'http://10.0.0.5:8080"+registration+"?wait=acked&timeout=50s'")
	select {
	case <-drain.Done():
		t.Fatalf("the drain ended after %s with a request in flight: %s", time.Since(drain.Started), drain.Log())
	case <-time.After(12 * time.Second): // This is twice as long as a drain waits for a client that sends no reports.
	}
	m.WriteFile("release", "")
	if a := <-answer; a.Status != http.StatusOK {
		t.Errorf("the request failed: %v", a.Failure())
	}
	harness.AssertContains(t, harness.AwaitExit(t, drain, 0), `"acked":true`)
}
