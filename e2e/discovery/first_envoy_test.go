package discovery

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"sync/atomic"
	"testing"

	"github.com/rollcall-fleet/rollcall/e2e/harness"
	"github.com/rollcall-fleet/rollcall/e2e/harness/must"
	"github.com/rollcall-fleet/rollcall/envoy"
	"github.com/rollcall-fleet/rollcall/internal/localfleet"
)

func TestStaticRoutesRetryOnlyUnprocessedRequestsAtAnotherEndpoint(t *testing.T) {
	harness.Parallel(t)
	for _, sample := range []string{"generated", "own.yaml", "own-routes.yaml"} {
		t.Run(sample, func(t *testing.T) {
			harness.Parallel(t)
			h := harness.New(t)
			h.AddEDS()
			if sample == "generated" {
				h.AddEnvoy(envoy.GRPC)
			} else {
				h.AddEnvoyWithBootstrap(h.WriteYAML(sample, h.SampleBootstrap("envoy/"+sample)))
			}
			cluster := localfleet.Backend
			if sample == "own-routes.yaml" {
				cluster = h.Service
			}
			assertRetriesOnlyUnprocessedRequests(t, h, cluster)
		})
	}
}

func assertRetriesOnlyUnprocessedRequests(t *testing.T, h *harness.Fleet, cluster string) {
	var aborted atomic.Int32
	app := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/abort" {
			aborted.Add(1)
			panic(http.ErrAbortHandler)
		}
		fmt.Fprint(w, "hello")
	}))
	t.Cleanup(app.Close)
	weights := map[string]int{app.Listener.Addr().String(): 1}
	h.RequestService(http.StatusCreated, http.MethodPost, harness.WeightedHosts(weights))
	h.AwaitResponse(http.StatusOK, "hello")
	must.Get(h.Proxy(harness.Context(t), http.MethodPost, h.Service, "/abort"))(t)
	if n := aborted.Load(); n != 1 {
		t.Errorf("the application processed one POST %d times", n)
	}

	weights[localfleet.LoopbackAddr(harness.FreePort(t))] = 50 // The API console's example adds such a closed port.
	h.RequestService(http.StatusOK, http.MethodPut, harness.WeightedHosts(weights))
	h.AwaitHealthyCount(cluster, 2)
	// A stall of the machine can fail a request. Without enough host selections, more than half of them fail.
	const requests, maxFailed = 40, 2
	failed := 0
	for range requests {
		if h.Client.WithPost().Get(harness.Context(t)).Status != http.StatusOK {
			failed++
		}
	}
	if failed > maxFailed {
		t.Errorf("%d of %d requests failed", failed, requests)
	}
}

func TestListsWorkAlikeBehindTheQuickStartsEnvoyAndAStaticOne(t *testing.T) {
	harness.Parallel(t)
	h := harness.New(t)
	h.AddEDS()
	h.AddDynamicEnvoy(envoy.DeltaADS)
	h.Rollcall("route", "set", "*", h.Service, "--ahead")
	static := h.AddExtraEnvoy(h.Addresses, envoy.GRPC)
	expect := func(us ...*localfleet.Upstream) {
		t.Helper()
		for _, f := range []*harness.Fleet{h, static.Fleet} {
			if len(us) == 0 {
				f.AwaitNoUpstreams()
			} else {
				f.AwaitUpstreams(us...)
			}
		}
	}
	listed := h.AddUnroutedUpstream()
	changeList := func(registered ...*localfleet.Upstream) {
		expect(registered...)
		h.RequestService(http.StatusCreated, http.MethodPost, localfleet.HostList(listed.Port))
		expect(append(registered, listed)...)
		h.RequestService(http.StatusOK, http.MethodPut, localfleet.HostList())
		expect()
		h.RequestService(http.StatusOK, http.MethodPut, localfleet.HostList(listed.Port))
		expect(listed)
		h.RequestService(http.StatusNoContent, http.MethodDelete, "")
		expect(registered...)
	}
	changeList()
	changeList(h.AddUpstream())
}
