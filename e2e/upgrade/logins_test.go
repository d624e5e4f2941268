package upgrade

import (
	"context"
	"fmt"
	"net/http"
	"testing"

	"github.com/rollcall-fleet/rollcall/e2e/harness"
	"github.com/rollcall-fleet/rollcall/e2e/harness/mixed"
	"github.com/rollcall-fleet/rollcall/e2e/harness/must"
	"github.com/rollcall-fleet/rollcall/envoy"
)

func TestReleaseOlderServerPreventsANewLoginButNotItsRemoval(t *testing.T) {
	harness.Parallel(t)
	release := harness.Release(t, "0.7.0")
	f := mixed.New(t, harness.Binary)
	f.Rollcall("set", "wiki", "--forward-auth", "gate/check", "--sticky", "--ahead")
	f.AwaitOutput(0, []string{"wiki keeps its login", "no override is left, except for its login"}, "undo", "wiki", "--all")
	f.StartServer(1, release)
	f.AwaitCommandAt(1, 0, "overrides", "internal")

	f.AwaitOutput(2, []string{"is older than 0.8.0"}, "set", "shop", "--forward-auth", "gate/check", "--ahead", "--dry-run")
	f.AwaitOutput(0, []string{"this takes the login from"}, "set", "wiki", "--forward-auth", "auto")
	f.AwaitSameOverrides(0)
}

func TestReleaseGoingBackToAnOlderServerHidesAProtectedServiceFromHTTPS(t *testing.T) {
	harness.Parallel(t)
	const protected, open = "wiki.example.test", "shop.example.test"
	release := harness.Release(t, "0.7.0")
	f := mixed.New(t, harness.Binary)
	replaceServer := func(rollcall string) {
		must.NoError(t, f.Servers[0].Stop(harness.Context(t)))
		f.StartServer(0, rollcall)
	}
	f.Rollcall("set", f.Service, "--forward-auth", "gate/check", "--ahead")
	f.Rollcall("route", "set", protected, f.Service)
	f.Rollcall("route", "set", open, "shop", "--ahead")

	replaceServer(release)
	f.AddUpstream()
	f.AddUpstream("--service", "shop")
	https := f.NewHTTPS()
	https.Issue(protected, open)
	f.AddDynamicEnvoy(envoy.DeltaADS, "--tls-dir", https.LiveDir())
	awaitStatus := func(host string, want int) {
		t.Helper()
		caller := https.Caller(host)
		f.Eventually(fmt.Sprintf("%s responds with %d", host, want), func(ctx context.Context) error {
			if got := caller.Get(ctx); got.Status != want {
				return fmt.Errorf("the response is %+v", got)
			}
			return nil
		})
	}
	f.AwaitHealthyCount(f.Service, 1)
	awaitStatus(open, http.StatusOK)
	awaitStatus(protected, http.StatusNotFound)

	// Removing "internal" publishes the service, but the older server retains the login for the next upgrade.
	f.Rollcall("set", f.Service, "--internal=auto")
	awaitStatus(protected, http.StatusOK)
	replaceServer(harness.Binary)
	awaitSettings(f, 0, map[string]string{"forward_auth": "gate/check", "internal": "false"})
	awaitStatus(protected, http.StatusServiceUnavailable)
}

func TestReleaseStatusCallsARequiredLoginClosedOnlyIfEveryServerEnforcesIt(t *testing.T) {
	harness.Parallel(t)
	f := mixed.New(t, harness.Binary)
	f.AddUpstream("--service", "blog", "--forward-auth", "required")
	f.StartServer(1, harness.Release(t, "0.8.0"))
	f.AwaitOutput(5, []string{"blog: no login is set", "may let everyone in"}, "status")

	must.NoError(t, f.Servers[1].Stop(harness.Context(t)))
	f.StartServer(1, harness.Binary)
	f.AwaitOutput(5, []string{"Envoy answers requests for blog with 503"}, "status")
}

// Release 0.8.0 does not know "required", and its routes ask the login service with other headers.
func TestReleaseServerUpgradeEnforcesARequiredLoginAndKeepsTheListener(t *testing.T) {
	harness.Parallel(t)
	release := harness.Release(t, "0.8.0")
	f := mixed.New(t, release)
	f.EnvoyRunner, f.Binary = release, harness.Binary
	f.AddUpstream("--service", "blog", "--forward-auth", "required")
	f.AddUpstream("--service", "wiki", "--forward-auth", "required")
	f.AddUpstream("--service", "gate")
	f.Rollcall("set", "wiki", "--forward-auth", "gate/healthz")
	f.AddDynamicEnvoy(envoy.DeltaADS)
	listeners := func() string { return fmt.Sprint(must.Get(f.ConfigDump(harness.Context(t)))(t).Listeners()) }
	f.AwaitProxied("blog", "/", http.StatusOK, "")
	f.AwaitProxied("wiki", "/", http.StatusOK, "")
	before := listeners()
	harness.AssertContains(t, before, "rollcall.forward_auth")

	must.NoError(t, f.Servers[0].Stop(harness.Context(t)))
	f.StartServer(0, harness.Binary)
	f.AwaitProxied("blog", "/", http.StatusServiceUnavailable, "")
	f.AwaitProxied("wiki", "/", http.StatusOK, "")
	if after := listeners(); after != before {
		t.Errorf("the listeners were\n%s\nand are\n%s", before, after)
	}
}
