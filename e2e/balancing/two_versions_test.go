package balancing

import (
	"context"
	"errors"
	"net/http"
	"regexp"
	"strconv"
	"testing"

	"github.com/rollcall-fleet/rollcall/e2e/harness"
	"github.com/rollcall-fleet/rollcall/e2e/harness/mixed"
	"github.com/rollcall-fleet/rollcall/e2e/harness/must"
	"github.com/rollcall-fleet/rollcall/envoy"
	"github.com/rollcall-fleet/rollcall/internal/localfleet"
)

// withServersOfTwoVersions runs a test with a current server and one of the last release, in both orders.
func withServersOfTwoVersions(t *testing.T, test func(*mixed.Fleet)) {
	mixed.InBothOrders(t, func(t *testing.T, first, second string) {
		f := mixed.New(t, first)
		f.StartServer(1, second)
		test(f)
	})
}

// weightInEnvoy returns the weight that Envoy gives an endpoint.
func (s *balancedService) weightInEnvoy(e *testEndpoint) int {
	s.T.Helper()
	admin := localfleet.NewAPI(s.Addresses.Admin)
	defer admin.HTTP.CloseIdleConnections()
	clusters := must.Get(admin.Expect(harness.Context(s.T), http.StatusOK, http.MethodGet, "/clusters", ""))(s.T)
	found := regexp.MustCompile(regexp.QuoteMeta(s.name+"::"+e.addr.String()) + `::weight::(\d+)`).FindStringSubmatch(clusters)
	if found == nil {
		s.T.Fatalf("Envoy does not have %s:\n%s", e.addr, clusters)
	}
	return must.Get(strconv.Atoi(found[1]))(s.T)
}

func TestReleaseFailingEndpointLosesWeightAndDrainCompletesWithServersOfTwoVersions(t *testing.T) {
	harness.Parallel(t)
	withServersOfTwoVersions(t, func(f *mixed.Fleet) {
		f.AddDynamicEnvoy(envoy.DeltaADS, "--eds", f.At[1].XDS)
		shop := newBalancedService(f.Fleet, "shop")
		endpoints := shop.addEndpoints(0, untagged(2)...)
		failing, healthy := endpoints[0], endpoints[1]
		failing.fails.Store(true)
		f.Eventually("the failing endpoint loses weight", func(context.Context) error {
			shop.sendInTurn(2, "/")
			if shop.weightInEnvoy(failing) >= shop.weightInEnvoy(healthy) {
				return errors.New("its weight is no lower than that of the healthy endpoint")
			}
			return nil
		})

		leaving, staying := f.AddUnregisteredApp(), f.AddUpstream()
		registration := "/register/" + f.Service + "/" + localfleet.LoopbackAddr(leaving.Port)
		f.Request(http.StatusOK, http.MethodPut, registration, "")
		f.AwaitServiceUpstreams(f.Service, leaving, staying)
		load := f.StartLoadOn(f.Service)
		drained := f.Request(http.StatusOK, http.MethodDelete, registration+"?wait=acked&timeout=25s", "")
		harness.AssertContains(f.T, drained, `"acked":true`)
		leaving.Kill()
		f.AssertNoFailures(load)
	})
}

// A server of the last release shares its counts of requests only if the query has the field watched.
func TestReleaseServersOfTwoVersionsAddUpTheFailuresOfAnEndpoint(t *testing.T) {
	harness.Parallel(t)
	withServersOfTwoVersions(t, func(f *mixed.Fleet) { assertBothPenalizeDividedFailures(f.Pair) })
}

func TestReleaseHealthyRampCompletesWithServersOfTwoVersions(t *testing.T) {
	harness.Parallel(t)
	withServersOfTwoVersions(t, func(f *mixed.Fleet) {
		views := addEnvoyAtEachServer(f.Pair)
		views[0].addEndpoints(0, `{"version":"2"}`, `{"version":"1"}`)
		for _, s := range views {
			s.startLoad("/", 10)
		}
		awaitReportsOfBoth(views)
		f.Rollcall("split", f.Service, "version=2", "--ramp", "25%/10s,100%")
		for i := range f.Servers {
			f.AwaitCanaryShare(i, "at the end of the ramp", 100)
		}
	})
}
