package upgrade

import (
	"context"
	"errors"
	"net/http"
	"strings"
	"testing"

	"github.com/rollcall-fleet/rollcall/e2e/harness"
	"github.com/rollcall-fleet/rollcall/e2e/harness/mixed"
	"github.com/rollcall-fleet/rollcall/e2e/harness/must"
	"github.com/rollcall-fleet/rollcall/envoy"
	"github.com/rollcall-fleet/rollcall/internal/localfleet"
)

// The upgrade changes every route, because 0.9.0 has 50 host selections. It changes the clusters only of an Envoy that asks for
// more draws, which 0.9.0 ignores.
func TestReleaseServerUpgradeChangesTheBalancingAndClosesNoStream(t *testing.T) {
	harness.Parallel(t)
	old := harness.Release(t, "0.9.0")
	f := mixed.New(t, old)
	f.StartServer(1, old)
	for range 2 {
		f.StartEchoUpstream(0)
	}
	f.AwaitServedCount(f.Service, 2)

	dynamic, ownRoutes, forwarding := f.ForExtraEnvoy(f.At[0]), f.ForExtraEnvoy(f.At[1]), f.ForExtraEnvoy(f.At[0])
	dynamic.EnvoyRunner, forwarding.EnvoyRunner = old, old
	dynamic.AddDynamicEnvoy(envoy.DeltaADS, "--eds", f.At[1].XDS)
	ownRoutes.AddEnvoyWithBootstrap(ownRoutes.WriteYAML("own-routes.yaml", ownRoutes.SampleBootstrap("envoy/own-routes.yaml",
		", more_draws: true", "",
		"host_selection_retry_max_attempts: 500", "host_selection_retry_max_attempts: 50",
		"stat_prefix: http", "stat_prefix: http\n          upgrade_configs: [{upgrade_type: websocket}]")))
	tcpPort := localfleet.LoopbackAddr(harness.FreePort(t))
	forwarding.AddDynamicEnvoy(envoy.DeltaADS, "--tcp", tcpPort+"="+f.Service)
	forwarding.Addresses.Listener = tcpPort
	current := f.ForExtraEnvoy(f.At[0])
	// Unlike `rollcall envoy run`, a saved bootstrap asks for no listener that 0.9.0 lacks.
	current.AddEnvoyWithBootstrap(current.WriteYAML("current.yaml",
		current.BootstrapWith("--dynamic", "--eds", f.At[0].XDS, "--eds", f.At[1].XDS)))

	proxies := map[string]*harness.Fleet{"dynamic": dynamic, "own routes": ownRoutes, "tcp": forwarding, "current": current}
	streams := make(map[string]harness.WebSocket)
	for name, proxy := range proxies {
		proxy.AwaitProxied(f.Service, "/", http.StatusOK, "plain")
		streams[name] = proxy.OpenWebSocket(f.Service)
	}

	for i, server := range f.Servers {
		must.NoError(t, server.Stop(harness.Context(t)))
		f.StartServer(i, harness.Binary)
	}
	awaitInConfig(current, `"choice_count": 5`)
	for _, proxy := range []*harness.Fleet{dynamic, forwarding} {
		awaitInConfig(proxy, `"host_selection_retry_max_attempts": "500"`)
		awaitInConfig(proxy, `"choice_count": 3`)
	}
	for name, proxy := range proxies {
		proxy.AwaitProxied(f.Service, "/", http.StatusOK, "plain")
		if err := streams[name].Ping(); err != nil {
			t.Errorf("the stream through the Envoy %q has closed: %v", name, err)
		}
		if must.Get(proxy.Admin.ListenerChanges(t.Context()))(t) != 0 {
			t.Errorf("the listener of the Envoy %q has changed, so its streams will close after the drain time", name)
		}
	}
}

func awaitInConfig(proxy *harness.Fleet, text string) {
	proxy.T.Helper()
	admin := localfleet.NewAPI(proxy.Addresses.Admin)
	proxy.Eventually("Envoy's configuration has "+text, func(ctx context.Context) error {
		dump, err := admin.Expect(ctx, http.StatusOK, http.MethodGet, "/config_dump", "")
		if err == nil && !strings.Contains(dump, text) {
			err = errors.New("it does not")
		}
		return err
	})
}
