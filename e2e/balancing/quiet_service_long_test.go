package balancing

import (
	"context"
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/rollcall-fleet/rollcall/e2e/harness"
	"github.com/rollcall-fleet/rollcall/e2e/harness/mixed"
	"github.com/rollcall-fleet/rollcall/e2e/harness/must"
	"github.com/rollcall-fleet/rollcall/envoy"
	"github.com/rollcall-fleet/rollcall/internal/localfleet"
)

func TestReleaseBrokenEndpointOfAQuietServiceGetsFewRequests(t *testing.T) {
	harness.Parallel(t)
	t.Run("one EDS server", func(t *testing.T) {
		harness.Parallel(t)
		h := harness.New(t)
		h.AddEDS()
		h.AddDynamicEnvoy(envoy.DeltaADS)
		assertQuietServicePenalizesUntilTheRepair(t, h)
	})
	// Envoy opens its streams in turn, so its first load reports go to the server at which it does not subscribe.
	t.Run("two EDS servers", func(t *testing.T) {
		harness.Parallel(t)
		f := mixed.New(t, harness.Binary)
		f.StartServer(1, harness.Binary)
		f.AddDynamicEnvoy(envoy.DeltaADS, "--eds", f.At[1].XDS)
		assertQuietServicePenalizesUntilTheRepair(t, f.Fleet)
	})
}

func assertQuietServicePenalizesUntilTheRepair(t *testing.T, h *harness.Fleet) {
	shop := newBalancedService(h, "shop")
	endpoints := newBalancedService(h, "unchecked").addEndpoints(0, untagged(2)...)
	for _, e := range endpoints { // Servers tell each other of lasting failures only if the endpoint passes a health check.
		h.Request(http.StatusOK, http.MethodPut, "/register/shop/"+e.addr.String(), `{"health":"tcp"}`)
	}
	h.AwaitHealthyCount("shop", len(endpoints))
	broken, healthy := endpoints[0], endpoints[1]
	admin := localfleet.NewAPI(h.Addresses.Admin)
	sendUntilHealthyHasWeight := func(weight int, pause time.Duration) {
		began := time.Now()
		must.NoError(t, localfleet.Eventually(harness.ContextFor(t, 5*harness.Timeout), func(ctx context.Context) error {
			shop.sendInTurn(1, "/")
			time.Sleep(pause) // This sets the rate of the requests.
			clusters, err := admin.Expect(ctx, http.StatusOK, http.MethodGet, "/clusters", "")
			if err == nil && !strings.Contains(clusters, fmt.Sprintf("shop::%s::weight::%d\n", healthy.addr, weight)) {
				err = fmt.Errorf("rollcall why says %q", shop.balancingRule(broken))
			}
			return err
		}))
		t.Logf("the healthy endpoint had the weight %d after %s", weight, time.Since(began))
	}

	broken.fails.Store(true)
	sendUntilHealthyHasWeight(10, time.Second)
	if failed := shop.sendInTurn(110, "/"); failed > 15 {
		t.Errorf("%d of 110 requests failed, want about 10, or none during a rest", failed)
	}
	broken.fails.Store(false)
	sendUntilHealthyHasWeight(1, 0)
}
