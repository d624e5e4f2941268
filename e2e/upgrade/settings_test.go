package upgrade

import (
	"context"
	"fmt"
	"net/http"
	"testing"

	"github.com/rollcall-fleet/rollcall/client"
	"github.com/rollcall-fleet/rollcall/e2e/harness"
	"github.com/rollcall-fleet/rollcall/e2e/harness/mixed"
	"github.com/rollcall-fleet/rollcall/e2e/harness/must"
	"github.com/rollcall-fleet/rollcall/envoy"
)

// replaceSecondServer restarts the second EDS server as another release, with the same data directory.
func replaceSecondServer(f *mixed.Fleet, rollcall string) {
	f.T.Helper()
	must.NoError(f.T, f.Servers[1].Stop(harness.Context(f.T)))
	f.StartServer(1, rollcall)
}

// awaitSettings waits until the i-th server applies the given settings to the fleet's service.
func awaitSettings(f *mixed.Fleet, i int, want map[string]string) {
	f.T.Helper()
	f.Eventually(fmt.Sprintf("server %d applies %q", i, want), func(ctx context.Context) error {
		var got client.ServiceSettings
		if err := f.APIs[i].Get(ctx, "/settings/"+f.Service, &got); err != nil {
			return err
		}
		matches := 0
		for _, setting := range got.Settings {
			if want[setting.Name] == setting.Value {
				matches++
			}
		}
		if matches != len(want) {
			return fmt.Errorf("it applies %+v", got.Settings)
		}
		return nil
	})
}

// addDynamicEnvoys starts an Envoy with routes for each server, which is connected only to that server. The i-th
// runner is the rollcall that starts the i-th Envoy.
func addDynamicEnvoys(f *mixed.Fleet, runners ...string) (proxies []*harness.Fleet) {
	f.T.Helper()
	for i, server := range f.At {
		proxy := f.ForExtraEnvoy(server)
		proxy.EnvoyRunner = runners[i]
		proxy.AddDynamicEnvoy(envoy.DeltaADS)
		proxies = append(proxies, proxy)
	}
	return proxies
}

// awaitSiteHeader waits until each Envoy responds to requests for the host with this value of X-Site.
func awaitSiteHeader(proxies []*harness.Fleet, host, want string) {
	for _, proxy := range proxies {
		proxy.T.Helper()
		proxy.Eventually("the Envoy sends the header for "+host, func(ctx context.Context) error {
			resp, err := proxy.Proxy(ctx, http.MethodGet, host, "/")
			if err == nil && resp.Header.Get("X-Site") != want {
				return fmt.Errorf("the header is %q, want %q", resp.Header.Get("X-Site"), want)
			}
			return err
		})
	}
}

// The last release sends routes and settings in a kind of message of their own, and marks the records that have settings.
func TestSettingsAndRoutesReplicateBetweenServersOfTwoVersions(t *testing.T) {
	harness.Parallel(t)
	mixed.InBothOrders(t, func(t *testing.T, first, second string) {
		f := mixed.New(t, first)
		f.JoinByGossip(first)
		f.AwaitServedCount(f.Service, 1)
		set := "set " + f.Service + " "

		// The second server receives these records by anti-entropy when it joins.
		f.AwaitCommandAt(0, 0, "route set first.test "+f.Service)
		f.AwaitCommandAt(0, 0, set+"--sticky --compress --hold 60s --headers X-Site:First")
		f.StartServer(1, second)
		awaitSettings(f, 1, map[string]string{"sticky": "true", "compress": "true", "hold": "1m0s"})
		proxies := addDynamicEnvoys(f, second, first)
		awaitSiteHeader(proxies, "first.test", "First")

		// It then changes some of those settings, and must keep the others.
		f.AwaitCommandAt(1, 0, "route set *.second.test "+f.Service+" --wait")
		f.AwaitCommandAt(1, 0, set+"--sticky=auto --internal --lb-policy full_scan --headers X-Site:Second --wait")
		want := map[string]string{"sticky": "false", "compress": "true", "hold": "1m0s", "internal": "true"}
		awaitSettings(f, 0, want)
		awaitSiteHeader(proxies, "www.second.test", "Second")
		f.AwaitSameOverrides(3)
		// The last release reports a server that does not say that it hides internal services.
		f.AwaitVerdictAt("all is well", 0, 1)

		replaceSecondServer(f, first)
		awaitSettings(f, 1, want)
		f.AwaitSameOverrides(3)
	})
}

func TestReleaseSettingsOfAContainerReachServersOfTwoVersions(t *testing.T) {
	harness.Parallel(t)
	mixed.InBothOrders(t, func(t *testing.T, first, second string) {
		f := mixed.New(t, first)
		f.StartAgent(second).Engine.Add(f.Service, f.AddUnregisteredApp(),
			"rollcall.headers", "X-Site: Shop", "rollcall.sticky", "true", "rollcall.hold", "30s")
		want := map[string]string{"headers": "X-Site: Shop", "sticky": "true", "hold": "30s"}
		awaitSettings(f, 0, want)

		f.StartServer(1, second)
		awaitSettings(f, 1, want)
	})
}
