package upgrade

import (
	"context"
	"net/http"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/rollcall-fleet/rollcall/e2e/harness"
	"github.com/rollcall-fleet/rollcall/e2e/harness/mixed"
	"github.com/rollcall-fleet/rollcall/envoy"
	"github.com/rollcall-fleet/rollcall/internal/localfleet"
)

// A server of the last release refuses a new login unless the other server says that it enforces logins.
func TestLoginsAreEnforcedByServersOfTwoVersions(t *testing.T) {
	harness.Parallel(t)
	mixed.InBothOrders(t, func(t *testing.T, first, second string) {
		f := mixed.New(t, first)
		f.StartServer(1, second)
		f.AddUpstream("--service", "wiki")
		f.AddUpstream("--service", "blog", "--forward-auth", "required")
		gatePort, gateStatus := startStatusApp(t)
		f.Request(http.StatusCreated, http.MethodPost, "/edsservice/gate", localfleet.HostList(gatePort))
		proxies := addDynamicEnvoys(f, second, first)
		awaitStatus := func(service string, want int) {
			t.Helper()
			for _, proxy := range proxies {
				proxy.AwaitProxied(service, "/", want, "")
			}
		}
		awaitStatus("wiki", http.StatusOK)
		awaitStatus("blog", http.StatusServiceUnavailable)
		for i := range f.APIs {
			status := f.AwaitCommandAt(i, 5, "status", "Envoy answers requests for blog with 503")
			if strings.Contains(status, "may let everyone in") {
				t.Errorf("server %d doubts that the other one enforces a required login:\n%s", i, status)
			}
		}

		gateStatus.Store(http.StatusUnauthorized)
		for i, service := range []string{"wiki", "blog"} {
			f.AwaitCommandAt(i, 0, "set "+service+" --forward-auth gate/check")
			awaitStatus(service, http.StatusUnauthorized)
		}
		f.AwaitVerdictAt("all is well", 0, 1)

		// The second server removes the login that the first one has set.
		f.AwaitCommandAt(1, 0, "set wiki --forward-auth auto")
		awaitStatus("wiki", http.StatusOK)
		gateStatus.Store(http.StatusOK)
		awaitStatus("blog", http.StatusOK)
	})
}

// Each Envoy of the last release moves from an old server to an upgraded one, and its protected cluster changes its name.
func TestUpgradeOpensNoProtectedServiceAndFailsNoOtherRequest(t *testing.T) {
	harness.Parallel(t)
	release := harness.LastRelease(t)
	f := mixed.New(t, release)
	f.StartServer(1, release)
	f.AddUpstream("--service", "shop")
	f.AddUpstream("--service", "wiki")
	f.AddUpstream("--service", "blog", "--forward-auth", "required")
	f.AddUpstream("--service", "admin", "--internal")
	gatePort, gateStatus := startStatusApp(t)
	gateStatus.Store(http.StatusUnauthorized)
	f.Request(http.StatusCreated, http.MethodPost, "/edsservice/gate", localfleet.HostList(gatePort))
	f.AwaitCommandAt(0, 0, "set wiki --forward-auth gate/check")
	allowed := map[string][]int{
		"shop": {http.StatusOK}, "admin": {http.StatusOK}, "blog": {http.StatusServiceUnavailable},
		"wiki": {http.StatusUnauthorized, http.StatusServiceUnavailable},
	}
	var proxies []*harness.Fleet
	for i, api := range []envoy.API{envoy.DeltaADS, envoy.ADS} {
		proxy := f.ForExtraEnvoy(f.At[i])
		proxy.EnvoyRunner = release
		proxy.AddDynamicEnvoy(api, "--eds", f.At[1-i].XDS)
		for service, statuses := range allowed {
			proxy.AwaitProxied(service, "/", statuses[0], "")
		}
		proxies = append(proxies, proxy)
	}

	stopCalling := keepCalling(t, proxies, allowed)
	f.Binary = harness.Binary
	for i := range f.Servers {
		f.Restart(i, syscall.SIGTERM)
		f.AwaitEachOther()
	}
	// A starting server that withheld the routes would do so for 30 s.
	f.AwaitCommandAt(0, 0, "route set new.example.org wiki --wait-timeout 20s")
	for _, proxy := range proxies {
		proxy.AwaitProxied("new.example.org", "/", http.StatusUnauthorized, "")
	}
	stopCalling()
	gateStatus.Store(http.StatusOK)
	for _, proxy := range proxies {
		proxy.AwaitProxied("wiki", "/", http.StatusOK, "")
	}
}

// keepCalling calls each service through each Envoy until stop is called, which checks the statuses of the responses.
func keepCalling(t *testing.T, proxies []*harness.Fleet, allowed map[string][]int) (stop func()) {
	ctx, cancel := context.WithCancel(t.Context())
	var callers sync.WaitGroup
	stop = func() { cancel(); callers.Wait() }
	t.Cleanup(stop)
	for i, proxy := range proxies {
		for service, statuses := range allowed {
			callers.Go(func() {
				seen := make(map[int]int) // Zero stands for no response.
				for pace := time.Tick(20 * time.Millisecond); ctx.Err() == nil; <-pace {
					if resp, err := proxy.Proxy(ctx, http.MethodGet, service, "/"); err == nil {
						seen[resp.StatusCode]++
					} else if ctx.Err() == nil {
						seen[0]++
					}
				}
				t.Logf("Envoy %d: %s has responded with %v", i, service, seen)
				for status := range seen {
					if !slices.Contains(statuses, status) {
						t.Errorf("Envoy %d: %s has responded with %d, want only %v", i, service, status, statuses)
					}
				}
			})
		}
	}
	return stop
}
