package upgrade

import (
	"net/http"
	"testing"

	"github.com/rollcall-fleet/rollcall/e2e/harness"
	"github.com/rollcall-fleet/rollcall/e2e/harness/mixed"
	"github.com/rollcall-fleet/rollcall/e2e/harness/must"
	"github.com/rollcall-fleet/rollcall/envoy"
	"github.com/rollcall-fleet/rollcall/internal/localfleet"
)

func TestReleaseServerUpgradeClosesNoStream(t *testing.T) {
	harness.Parallel(t)
	old := harness.LastRelease(t)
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
		"stat_prefix: http", "stat_prefix: http\n          upgrade_configs: [{upgrade_type: websocket}]")))
	tcpPort := localfleet.LoopbackAddr(harness.FreePort(t))
	forwarding.AddDynamicEnvoy(envoy.DeltaADS, "--tcp", tcpPort+"="+f.Service)
	forwarding.Addresses.Listener = tcpPort
	current := f.ForExtraEnvoy(f.At[0])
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
	f.StartEchoUpstream(0) // An Envoy that has this endpoint is connected to an upgraded server.
	for name, proxy := range proxies {
		proxy.AwaitHealthyCount(f.Service, 3)
		proxy.AwaitProxied(f.Service, "/", http.StatusOK, "plain")
		if err := streams[name].Ping(); err != nil {
			t.Errorf("the stream through the Envoy %q has closed: %v", name, err)
		}
		if must.Get(proxy.Admin.ListenerChanges(t.Context()))(t) != 0 {
			t.Errorf("the listener of the Envoy %q has changed, so its streams will close after the drain time", name)
		}
	}
}
