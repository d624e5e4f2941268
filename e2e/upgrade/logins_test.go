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
	for name, servers := range map[string]int{"one server": 1, "two servers": 2} {
		t.Run(name, func(t *testing.T) {
			harness.Parallel(t)
			upgradeWithLogins(t, servers)
		})
	}
}

func upgradeWithLogins(t *testing.T, servers int) {
	release := harness.LastRelease(t)
	f := mixed.New(t, release)
	if servers == 2 {
		f.StartServer(1, release)
	}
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
		proxy := f.ForExtraEnvoy(f.At[i%servers])
		proxy.EnvoyRunner = release
		var otherServer []string
		if servers == 2 {
			otherServer = []string{"--eds", f.At[1-i].XDS}
		}
		proxy.AddDynamicEnvoy(api, otherServer...)
		for service, statuses := range allowed {
			proxy.AwaitProxied(service, "/", statuses[0], "")
		}
		proxies = append(proxies, proxy)
	}

	stopCalling := keepCalling(t, proxies, allowed)
	f.Binary = harness.Binary
	for i := range servers {
		f.Restart(i, syscall.SIGTERM)
		if servers == 2 {
			f.AwaitEachOther()
		}
	}
	f.AwaitCommandAt(0, 0, "route set new.example.org wiki") // It shows that an Envoy has an upgraded server's routes.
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
// A service must not deviate from its first allowed status for long.
func keepCalling(t *testing.T, proxies []*harness.Fleet, allowed map[string][]int) (stop func()) {
	const maxDeviation = 8 * time.Second // A starting server that withholds routes does so for 10 s or more.
	ctx, cancel := context.WithCancel(t.Context())
	var callers sync.WaitGroup
	stop = func() { cancel(); callers.Wait() }
	t.Cleanup(stop)
	for i, proxy := range proxies {
		for service, statuses := range allowed {
			callers.Go(func() {
				seen := make(map[int]int) // Zero stands for no response.
				lastUsual, deviation := time.Now(), time.Duration(0)
				for pace := time.Tick(20 * time.Millisecond); ctx.Err() == nil; <-pace {
					switch resp, err := proxy.Proxy(ctx, http.MethodGet, service, "/"); {
					case ctx.Err() != nil:
					case err != nil:
						seen[0]++
					case resp.StatusCode == statuses[0]:
						seen[resp.StatusCode]++
						lastUsual = time.Now()
					default:
						seen[resp.StatusCode]++
						deviation = max(deviation, time.Since(lastUsual))
					}
				}
				t.Logf("Envoy %d: %s has responded with %v", i, service, seen)
				if deviation > maxDeviation {
					t.Errorf("Envoy %d: %s has not responded with %d for %s", i, service, statuses[0], deviation)
				}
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
