package routing

import (
	"context"
	"fmt"
	"net/http"
	"net/http/httptest"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/rollcall-fleet/rollcall/e2e/callers"
	"github.com/rollcall-fleet/rollcall/e2e/harness"
	"github.com/rollcall-fleet/rollcall/e2e/harness/grpcapps"
	"github.com/rollcall-fleet/rollcall/envoy"
)

// The application rejects the first attempt of 600 simultaneous requests, and holds every retry so that the test can
// count them.
func TestRetriesOnStatusCannotMultiplyAnOverload(t *testing.T) {
	harness.Parallel(t)
	const requests = 600 // The budget's minimum is 100 retries.
	var (
		attempted                   sync.Map // The paths of the requests that have arrived before.
		arrived, retried, completed atomic.Int64
	)
	allArrived, release := make(chan struct{}), make(chan struct{})
	app := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/" {
			return
		}
		if _, isRetry := attempted.LoadOrStore(r.URL.Path, true); isRetry {
			retried.Add(1)
			<-release
			return
		}
		if arrived.Add(1) == requests {
			close(allArrived)
		}
		select {
		case <-allArrived:
		case <-release:
		}
		w.WriteHeader(http.StatusServiceUnavailable)
	}))
	t.Cleanup(app.Close)
	h := harness.New(t)
	h.AddEDS()
	h.RequestWithHeaders(http.StatusOK, http.MethodPut, "/register/reports/"+app.Listener.Addr().String(), `{"health":"none","retry_on":[503]}`)
	h.AddDynamicEnvoy(envoy.DeltaADS)
	h.AwaitProxied("reports", "/", http.StatusOK, "")

	var sending sync.WaitGroup
	defer sending.Wait()
	defer close(release)
	for i := range requests {
		sending.Go(func() {
			if _, err := h.Proxy(t.Context(), http.MethodGet, "reports", fmt.Sprint("/", i)); err != nil {
				t.Error(err)
			}
			completed.Add(1)
		})
	}
	h.Eventually("each request has been answered or retried", func(context.Context) error {
		if n := completed.Load() + retried.Load(); n != requests {
			return fmt.Errorf("%d of %d have", n, requests)
		}
		return nil
	})
	// The budget is 20% of the active requests, among which Envoy counts the retries too.
	if n := retried.Load(); n == 0 || n > requests/3 {
		t.Errorf("%d of %d requests were retried", n, requests)
	}
	t.Logf("%d of %d requests were retried", retried.Load(), requests)
}

func TestGRPCClientsAcceptAServiceWithSettings(t *testing.T) {
	harness.Parallel(t)
	built := grpcapps.Build(t, callers.Go)
	h := harness.New(t)
	h.AddEDS()
	first, second := grpcapps.StartBackend(h), grpcapps.StartBackend(h)
	h.Request(http.StatusCreated, http.MethodPost, "/edsservice/payments", harness.WeightedHosts(map[string]int{first: 1}))
	h.Rollcall("set", "payments", "--strip-prefix", "--internal", "--sticky", "--request-timeout", "1m", "--retry-on", "503",
		"--headers", "X-Frame-Options: DENY", "--compress", "--canonical-host", "example.org")
	caller := grpcapps.StartCaller(h, grpcapps.CallerOptions(h, built.Callers[callers.Go]))
	caller.AwaitBackends(first)

	h.Rollcall("set", "payments", "--protocol", "https")
	h.Request(http.StatusOK, http.MethodPut, "/edsservice/payments", harness.WeightedHosts(map[string]int{second: 1}))
	caller.AwaitBackends(second)
}
