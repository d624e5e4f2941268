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

// Release 0.4.0 knows "internal" and "sticky", but not "headers" or "compress".
func TestReleaseNewSettingsNeitherGetLostAtAnOlderServerNorHoldBackOldOnes(t *testing.T) {
	harness.Parallel(t)
	release := harness.Release(t, "0.4.0")
	f := mixed.New(t, harness.Binary)
	f.StartServer(1, release)
	f.JoinByGossip(harness.Binary)
	f.AwaitServed(f.Service, 1)
	f.Rollcall("route", "set", "example.org", f.Service)
	at := harness.FreeAddresses(t)
	at.HTTP, at.XDS = f.At[1].HTTP, f.At[1].XDS
	behindSecond := harness.NewAt(t, at)
	behindSecond.AddDynamicEnvoy(envoy.DeltaADS)

	set := "set " + f.Service + " --wait --wait-timeout "
	for range 2 { // The repetition changes nothing, and must not succeed either.
		f.AwaitCommandAt(0, 5, set+"1s --sticky --compress --headers X-Site:Shop", "it has not received the override")
	}
	awaitSettings(f, 1, map[string]string{"sticky": "true"})

	replaceSecondServer(f, harness.Binary)
	f.AwaitSameOverrides(2)
	f.AwaitCommandAt(0, 0, set+"10s --compress")
	// The command cannot wait for the Envoy, which may not have reconnected to the upgraded server yet.
	f.Eventually("the Envoy sends the header after the upgrade", func(ctx context.Context) error {
		resp, err := behindSecond.Proxy(ctx, http.MethodGet, "example.org", "/")
		if err == nil && resp.Header.Get("X-Site") != "Shop" {
			return fmt.Errorf("the header is %q", resp.Header.Get("X-Site"))
		}
		return err
	})

	replaceSecondServer(f, release)
	f.AwaitCommandAt(0, 0, set+"10s --internal")
	awaitSettings(f, 1, map[string]string{"internal": "true", "sticky": "true"})
	f.RequestAt(f.APIs[1], http.MethodPatch, "/edsservice/"+f.Service, `{"sticky":null}`)
	want := map[string]string{"internal": "true", "sticky": "false", "compress": "true", "headers": "X-Site: Shop"}
	awaitSettings(f, 0, want)

	replaceSecondServer(f, harness.Binary)
	awaitSettings(f, 1, want)
	f.AwaitSameOverrides(2)
	f.AwaitVerdictAt("all is well", 0, 1)
}

func TestReleaseOlderServerPassesOnTheNewSettingsOfAContainer(t *testing.T) {
	harness.Parallel(t)
	f := mixed.New(t, harness.Release(t, "0.4.0"))
	agent := f.StartAgent(harness.Binary)
	agent.Engine.Add(f.Service, f.AddUnregisteredApp(), "rollcall.headers", "X-Site: Shop", "rollcall.sticky", "true")
	awaitSettings(f, 0, map[string]string{"sticky": "true"})

	f.StartServer(1, harness.Binary)
	awaitSettings(f, 1, map[string]string{"sticky": "true", "headers": "X-Site: Shop"})
}
