package draining

import (
	"context"
	"fmt"
	"syscall"
	"testing"
	"time"

	"github.com/rollcall-fleet/rollcall/e2e/harness"
	"github.com/rollcall-fleet/rollcall/e2e/harness/must"
	"github.com/rollcall-fleet/rollcall/envoy"
)

// Envoy picks a server for each stream by round robin, but a drain needs the subscription and the reports at one server.
func TestLoadReportsFollowTheSubscriptionOfANewOrRestartedEnvoy(t *testing.T) {
	harness.Parallel(t)
	p := harness.NewPair(t)
	p.AddUpstream()
	for _, event := range []string{"Envoy's start", "Envoy's restart"} {
		proxy := p.AddDynamicEnvoy(envoy.DeltaADS, "--eds", p.At[1].XDS)
		awaitReportsAtConnectedServer(p, event)
		must.NoError(t, proxy.Stop(harness.Context(t)))
	}
}

func TestLoadReportsOfANewEnvoyFindTheirServerWithoutADelay(t *testing.T) {
	harness.Parallel(t)
	p := harness.NewPair(t)
	p.AddUpstream()
	// Without a refusal, round robin sends the reports astray at every start. With one, that can still happen before the
	// servers have exchanged their state, or if the subscription is late on a busy machine.
	const starts = 4
	for range starts {
		proxy := p.AddDynamicEnvoy(envoy.DeltaADS, "--eds", p.At[1].XDS)
		awaitReportsAtConnectedServer(p, "Envoy's start")
		if must.Get(p.Admin.ReopenedReportStreams(harness.Context(t)))(t) == 0 {
			return
		}
		must.NoError(t, proxy.Stop(harness.Context(t)))
	}
	t.Errorf("at each of %d starts, Envoy has had to wait to open a new stream", starts)
}

// This Envoy never reports again once it has retried a stream. The servers know each other's state by its second start.
func TestLoadReportsOfTheOldestEnvoyFollowItsSubscription(t *testing.T) {
	harness.Parallel(t)
	h := harness.New(t)
	h.Options.Envoy = harness.FetchOldestEnvoy(t)
	p := h.PairWith(harness.FreeAddresses(t))
	p.AddUpstream()
	for _, event := range []string{"Envoy's start", "Envoy's restart"} {
		proxy := p.AddDynamicEnvoy(envoy.ADS, "--eds", p.At[1].XDS)
		awaitReportsAtConnectedServer(p, event)
		must.NoError(t, proxy.Stop(harness.Context(t)))
	}
}

func TestReleaseLoadReportsFollowTheSubscriptionAfterEachServerRestarts(t *testing.T) {
	harness.Parallel(t)
	p := harness.NewPair(t)
	p.AddUpstream()
	p.AddDynamicEnvoy(envoy.DeltaADS, "--eds", p.At[1].XDS)
	awaitReportsAtConnectedServer(p, "Envoy's start")
	for _, signal := range []syscall.Signal{syscall.SIGTERM, syscall.SIGKILL} {
		connected := p.ConnectedServer()
		for _, server := range []int{connected, 1 - connected} {
			p.Restart(server, signal)
			awaitReportsAtConnectedServer(p, fmt.Sprintf("the restart of server %d, which was %s", server, signal))
		}
	}
}

// awaitReportsAtConnectedServer sends requests until the server at which Envoy subscribes counts them, and logs how long
// that took.
func awaitReportsAtConnectedServer(p *harness.Pair, event string) {
	p.T.Helper()
	countRequests := func(server int) float64 {
		// The metric is absent until the server has had a report.
		n, _ := harness.Metric(p.T.Context(), p.APIs[server], fmt.Sprintf("rollcall_requests_total{service=%q}", p.Service))
		return n
	}
	began, before := time.Now(), [2]float64{countRequests(0), countRequests(1)}
	p.Eventually("the reports follow the subscription after "+event, func(ctx context.Context) error {
		if err := p.Client.WithHost(p.Service).Get(ctx).Failure(); err != nil {
			return err
		}
		if server := p.ConnectedServer(); countRequests(server) <= before[server] {
			return fmt.Errorf("envoy subscribes at server %d, which has counted no new request", server)
		}
		return nil
	})
	p.T.Logf("the reports followed the subscription %s after %s", time.Since(began).Round(100*time.Millisecond), event)
}
