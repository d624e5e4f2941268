package routing

import (
	"context"
	"fmt"
	"net/http"
	"net/http/httptest"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/rollcall-fleet/rollcall/e2e/harness"
	"github.com/rollcall-fleet/rollcall/e2e/harness/must"
	"github.com/rollcall-fleet/rollcall/envoy"
)

func TestNoRequestReachesACopyThatAddsARequiredLogin(t *testing.T) {
	harness.Parallel(t)
	deployProtectedCopies(t, 4)
}

func TestReleaseNoRequestReachesACopyThatAddsARequiredLoginIn200Deploys(t *testing.T) {
	harness.Parallel(t)
	deployProtectedCopies(t, 200)
}

// deployFleet has two EDS servers. Each has one Envoy, and the two Envoys use different kinds of ADS.
type deployFleet struct {
	*harness.Pair
	proxies []*harness.Fleet
	leaked  atomic.Int64 // The requests that have reached a copy that requires a login.
}

// deployProtectedCopies replaces an open copy with one that requires a login, again and again. No login is set, so no request
// may reach such a copy. Half of the deploys hold requests, and the copies register with each server in turn.
func deployProtectedCopies(t *testing.T, deploys int) {
	f := &deployFleet{Pair: harness.NewPair(t)}
	for i, api := range []envoy.API{envoy.DeltaADS, envoy.ADS} {
		proxy := f.ForExtraEnvoy(f.At[i])
		proxy.AddDynamicEnvoy(api)
		f.proxies = append(f.proxies, proxy)
	}
	for i := range deploys {
		service, server := fmt.Sprint("dash", i), i/2%2
		if i%2 == 0 {
			f.deployAlongside(service, server)
		} else {
			f.deployWithHold(service, server)
		}
		if n := f.leaked.Load(); n > 0 {
			t.Fatalf("in deploy %d, %d requests have reached the copy that requires a login", i, n)
		}
	}
}

// deployAlongside starts the protected copy while the open one serves a stream of requests.
func (f *deployFleet) deployAlongside(service string, server int) {
	open := f.startOpenCopy(service, server, "")
	defer open.Close()
	ctx, cancel := context.WithCancel(f.T.Context())
	var callers sync.WaitGroup
	defer callers.Wait()
	defer cancel()
	for _, proxy := range f.proxies {
		callers.Go(func() {
			for pace := time.Tick(time.Millisecond); ctx.Err() == nil; <-pace {
				_, _ = proxy.Proxy(ctx, http.MethodGet, service, "/") // Only the application's count matters.
			}
		})
	}
	protected := f.startProtectedCopy(service, server, "")
	defer protected.Close()
	f.deregister(service, server, open)
	f.deregister(service, server, protected)
}

// deployWithHold stops the only copy, and starts the protected one while each Envoy holds a request.
func (f *deployFleet) deployWithHold(service string, server int) {
	const hold = `,"hold":"30s"`
	open := f.startOpenCopy(service, server, hold)
	f.deregister(service, server, open)
	open.Close()
	var held []func(want int)
	for _, proxy := range f.proxies {
		proxy.Service = service
		proxy.AwaitStandIn()
		proxy.AwaitHeld(0)
		held = append(held, proxy.StartPost(f.T.Context(), "http://"+proxy.Addresses.Listener+"/", "private"))
		proxy.AwaitHeld(1)
	}
	protected := f.startProtectedCopy(service, server, hold)
	defer protected.Close()
	for _, assertStatus := range held {
		assertStatus(http.StatusServiceUnavailable)
	}
	f.deregister(service, server, protected)
}

func (f *deployFleet) startOpenCopy(service string, server int, moreFields string) *httptest.Server {
	app := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))
	f.register(service, server, app, moreFields)
	for _, proxy := range f.proxies {
		proxy.AwaitProxied(service, "/", http.StatusOK, "")
	}
	return app
}

// startProtectedCopy returns once each Envoy has the route that refuses all requests.
func (f *deployFleet) startProtectedCopy(service string, server int, moreFields string) *httptest.Server {
	app := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) { f.leaked.Add(1) }))
	f.register(service, server, app, `,"forward_auth":"required"`+moreFields)
	for _, proxy := range f.proxies {
		proxy.AwaitProxied(service, "/", http.StatusServiceUnavailable, "this proxy cannot ask the login service\n")
	}
	return app
}

func (f *deployFleet) register(service string, server int, app *httptest.Server, moreFields string) {
	f.T.Helper()
	body := `{"health":"tcp"` + moreFields + `}`
	must.Get(f.APIs[server].Expect(harness.Context(f.T), http.StatusOK, http.MethodPut, registrationPath(service, app), body))(f.T)
}

func (f *deployFleet) deregister(service string, server int, app *httptest.Server) {
	f.T.Helper()
	must.Get(f.APIs[server].Expect(harness.Context(f.T), http.StatusNoContent, http.MethodDelete, registrationPath(service, app), ""))(f.T)
}
