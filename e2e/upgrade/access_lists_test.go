package upgrade

import (
	"context"
	"fmt"
	"net/http"
	"syscall"
	"testing"

	"github.com/rollcall-fleet/rollcall/e2e/harness"
	"github.com/rollcall-fleet/rollcall/e2e/harness/mixed"
	"github.com/rollcall-fleet/rollcall/envoy"
)

func TestServerOfTheLastReleaseKeepsAnAccessListAndRefusesItsRequests(t *testing.T) {
	harness.Parallel(t)
	release := harness.LastRelease(t)
	f := mixed.New(t, harness.Binary)
	f.AddUpstream("--service", "dash")
	f.AddUpstream("--service", "shop")
	f.AwaitServedCount("dash", 1)
	login := harness.BasicAuth("ann", f.SetLogin("dash", "--users", "ann,bob", "--allow", "198.51.100.0/24")["ann"])
	f.StartServer(1, release)
	f.AwaitCommandAt(1, 0, "set dash", "no users or networks")
	current, atOldServer, oldRunner := f.ForExtraEnvoy(f.At[0]), f.ForExtraEnvoy(f.At[1]), f.ForExtraEnvoy(f.At[0])
	current.EnvoyRunner, atOldServer.EnvoyRunner, oldRunner.EnvoyRunner = harness.Binary, harness.Binary, release
	for name, proxy := range map[string]*harness.Fleet{"current": current, "beside": atOldServer, "outdated": oldRunner} {
		proxy.AddDynamicEnvoy(envoy.DeltaADS, "--node-id", name)
		proxy.AwaitProxied("shop", "/", http.StatusOK, "")
	}
	awaitAnn := func(proxy *harness.Fleet, want int) {
		t.Helper()
		f.Eventually(fmt.Sprintf("status %d for ann", want), func(ctx context.Context) error {
			got, err := proxy.Proxy(ctx, http.MethodGet, "dash", "/", "Authorization", login)
			if err == nil && got.StatusCode != want {
				err = fmt.Errorf("it is %d", got.StatusCode)
			}
			return err
		})
	}
	awaitAnn(current, http.StatusOK)
	awaitAnn(atOldServer, http.StatusServiceUnavailable)
	awaitAnn(oldRunner, http.StatusServiceUnavailable)
	f.AwaitCommandAt(0, 5, "status", "Envoy outdated", "answers requests for dash with 503")
	f.AwaitCommandAt(0, 2, "set shop --users ann --dry-run", "runs 0.10.0", "upgrade that server first")
	f.AwaitCommandAt(0, 0, "set dash --users ann", "revokes bob", "cannot check passwords and addresses (outdated)")

	f.AwaitCommandAt(1, 0, "set dash --compress")
	f.AwaitCommandAt(0, 0, "overrides", "compress users (ann) or allow (198.51.100.0/24)")
	awaitAnn(current, http.StatusOK)

	// The old server drops the lists together with the other settings, and keeps the marker.
	f.AwaitCommandAt(1, 0, "undo dash --all --yes")
	awaitAnn(current, http.StatusServiceUnavailable)
	f.AwaitCommandAt(0, 5, "status", "dash: its users and allowed networks were lost", "rollcall set dash --users NAME")
	login = harness.BasicAuth("ann", harness.PrintedPasswords(f.AwaitCommandAt(0, 0, "set dash --users ann"))["ann"])
	awaitAnn(current, http.StatusOK)

	f.Binary = harness.Binary
	f.Restart(1, syscall.SIGTERM)
	awaitAnn(atOldServer, http.StatusOK)
	atOldServer.AwaitProxied("dash", "/", http.StatusUnauthorized, "")
	f.AwaitCommandAt(0, 0, "set shop --users ann")
}
