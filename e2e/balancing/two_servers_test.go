package balancing

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/rollcall-fleet/rollcall/e2e/harness"
	"github.com/rollcall-fleet/rollcall/envoy"
)

// addEnvoyAtEachServer starts two dynamic Envoys that each know one server, and returns the service as seen through each.
func addEnvoyAtEachServer(p *harness.Pair) (views [2]*balancedService) {
	p.T.Helper()
	for i, server := range p.At {
		h := p.ForExtraEnvoy(server)
		h.AddDynamicEnvoy(envoy.DeltaADS, "--node-id", fmt.Sprint("edge-", i))
		views[i] = newBalancedService(h, p.Service)
	}
	return views
}

// divideFailures causes n failed requests through each Envoy, in turn and one per second. It limits the requests for
// each failure, because the failing endpoint may lose its traffic.
func divideFailures(views [2]*balancedService, n int) {
	ticks := time.Tick(time.Second)
	for _, s := range slices.Repeat(views[:], n) {
		<-ticks
		for range 100 {
			if failed := s.sendInTurn(1, "/"); failed > 0 {
				break
			}
		}
	}
}

// awaitReportsOfBoth waits until both Envoys send load reports for the service, because they omit earlier requests.
func awaitReportsOfBoth(views [2]*balancedService) {
	for _, s := range views {
		s.AwaitMetric(fmt.Sprintf("rollcall_load_reporters{service=%q}", s.name), 1)
	}
}

func TestRampIsRolledBackOnFailuresThatAreDividedBetweenTwoServers(t *testing.T) {
	harness.Parallel(t)
	p := harness.NewPair(t)
	views := addEnvoyAtEachServer(p)
	canary := views[0].addEndpoints(0, `{"version":"2"}`, `{"version":"1"}`)[0]
	awaitReportsOfBoth(views)
	p.Rollcall("split", p.Service, "version=2", "--ramp", "5%/1h,100%", "--wait")
	p.AwaitCanaryShare(1, "in the first step", 5)
	views[0].sendInTurn(200, "/")
	time.Sleep(15 * time.Second) // The ramp forgives failures in the 12 s after the first request is reported.

	canary.fails.Store(true)
	divideFailures(views, 2) // A rollback requires 3 failures.
	for i := range p.Servers {
		p.AwaitCanaryShare(i, "after its errors", 0)
	}
}

func TestReleaseBothServersPenalizeAnEndpointWhoseFailuresAreDividedBetweenThem(t *testing.T) {
	harness.Parallel(t)
	assertBothPenalizeDividedFailures(harness.NewPair(t))
}

func assertBothPenalizeDividedFailures(p *harness.Pair) {
	views := addEnvoyAtEachServer(p)
	const endpoints = 4
	failing := views[0].listEndpoints(0, untagged(endpoints)...)[0]
	awaitReportsOfBoth(views)
	for _, s := range views {
		s.AwaitHealthyCount(s.name, endpoints)
	}

	failing.fails.Store(true)
	// Neither server sees enough for a penalty, which is 5 failures within 10 s, or a streak of 6.
	divideFailures(views, 4)
	time.Sleep(15 * time.Second) // A streak must last this long, and no event marks the time.
	divideFailures(views, 1)
	for i, s := range views {
		p.AwaitCommandAt(i, 0, "why "+p.Service+" "+failing.addr.String(), "most requests to it fail")
		harness.AssertContains(p.T, s.balancingRule(failing), "10% of its weight")
	}
}
