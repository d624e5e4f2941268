package status

import (
	"maps"
	"net/http"
	"slices"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/rollcall-fleet/rollcall/client"
	"github.com/rollcall-fleet/rollcall/e2e/harness"
	"github.com/rollcall-fleet/rollcall/e2e/harness/must"
	"github.com/rollcall-fleet/rollcall/envoy"
	"github.com/rollcall-fleet/rollcall/internal/localfleet"
)

// Each service has its own kind of traffic, and only three of them have an outage.
func TestLongOnlyOutagesOfCallersAreProblems(t *testing.T) {
	harness.Parallel(t)
	h := harness.New(t)
	server := h.AddEDS()
	app := startApp(h, behaveAsAsked)
	answeredBefore := []string{"errors", "hangs", "lopsided", "burst", "websockets", "events", "polls", "cancelled"}
	services := append([]string{"abandoned", "crawled"}, answeredBefore...)
	for _, service := range services {
		addService(h, service, app)
	}
	addService(h, "retried", app, localfleet.LoopbackAddr(harness.FreePort(t)))
	h.AddDynamicEnvoy(envoy.DeltaADS, "--node-id", "edge", "--server", h.Addresses.HTTP)
	other := h.AddExtraEnvoy(h.Addresses, envoy.GRPC, "--service", "lopsided", "--server", h.Addresses.HTTP)
	stopped := h.AddExtraEnvoy(h.Addresses, envoy.GRPC, "--service", "polls", "--server", h.Addresses.HTTP)
	callAtOnce(stopped.Fleet, 1, "polls", "/", http.StatusOK)
	for _, service := range answeredBefore {
		callAtOnce(h, 20, service, "/", http.StatusOK)
	}
	for _, service := range answeredBefore {
		awaitCallers(h, h.Addresses, service, func(c client.Callers) bool { return c.Requests >= 20 })
	}
	must.NoError(t, syscall.Kill(stopped.PID, syscall.SIGTERM))

	traffic := &mixedTraffic{Fleet: h, other: other.Fleet, api: apiAt(h, h.Addresses), began: time.Now()}
	t.Cleanup(traffic.calls.Wait)
	var outages map[string]client.Finding
	for len(outages) < 3 || time.Since(traffic.began) < 70*time.Second { // The quiet cases get a whole window.
		outages = traffic.runForASecond()
		if time.Since(traffic.began) > 3*harness.Timeout {
			t.Fatalf("the outages are %+v", outages)
		}
	}
	for _, f := range outages {
		t.Logf("after %s: %s", f.Since.Sub(traffic.began).Round(time.Second), f.Text)
		harness.AssertContains(t, f.Text, "Envoy edge on ")
		harness.AssertContains(t, f.Text, "("+h.Addresses.Listener+")")
	}
	for _, service := range append(services, "retried") { // No service was quiet for lack of reports.
		awaitCallers(h, h.Addresses, service, func(c client.Callers) bool { return c.Requests >= 5 })
	}

	server.Kill()
	h.AddEDS()
	for restarted := time.Now(); time.Since(restarted) < 2*client.EnvoyReportEvery; {
		now := traffic.runForASecond()
		if !maps.EqualFunc(now, outages, func(a, b client.Finding) bool { return a.Since.Equal(b.Since) }) {
			t.Fatalf("after a restart, the outages are %+v, want %+v", now, outages)
		}
	}

	h.Rollcall("dismiss", "failing", "--service", "errors")
	h.Rollcall("dismiss", "unanswered")
	if left := traffic.runForASecond(); len(left) > 0 {
		t.Errorf("after the dismissals, the outages are %+v", left)
	}
}

// mixedTraffic sends each service its kind of requests.
type mixedTraffic struct {
	*harness.Fleet
	other   *harness.Fleet // A second Envoy.
	api     *client.Client
	began   time.Time
	seconds int
	calls   sync.WaitGroup
}

func (m *mixedTraffic) start(service, path string, patience time.Duration) {
	m.calls.Go(func() { call(m.Fleet, service, path, patience) })
}

// runForASecond sends one second's requests, and returns the outages by service. A false alarm fails the test.
func (m *mixedTraffic) runForASecond() map[string]client.Finding {
	const impatient, patient = 2 * time.Second, harness.Timeout
	m.start("errors", "/error", patient)
	m.start("hangs", "/hang", impatient)
	m.start("lopsided", "/hang", impatient)
	m.calls.Go(func() { call(m.other, "lopsided", "/", patient) })

	m.OpenWebSocket("websockets")
	m.start("events", "/events", patient)
	m.start("polls", "/poll", patient)
	m.start("abandoned", "/hang", impatient)
	m.start("retried", "/", patient)
	for _, path := range []string{"/", "/", "/hang"} {
		m.start("cancelled", path, impatient)
	}
	if time.Since(m.began) < 8*time.Second {
		for range 4 {
			m.start("burst", "/error", patient)
		}
	} else {
		m.start("burst", "/", patient)
	}
	if m.seconds%5 == 0 {
		m.start("crawled", "/error", patient)
	}
	m.seconds++
	time.Sleep(time.Second)

	outages := make(map[string]client.Finding)
	for _, f := range must.Get(m.api.Status(harness.Context(m.T)))(m.T).Value.Problems {
		switch {
		case slices.Contains([]string{"failing errors", "unanswered hangs", "unanswered lopsided"}, f.Kind+" "+f.Service):
			outages[f.Service] = f
		case f.Kind == "failing", f.Kind == "unanswered", f.Service == "crawled":
			m.T.Fatalf("false alarm: %s", f.Text)
		}
	}
	return outages
}
