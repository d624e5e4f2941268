package discovery

import (
	"os"
	"strings"
	"testing"

	"github.com/rollcall-fleet/rollcall/e2e/harness"
	"github.com/rollcall-fleet/rollcall/e2e/harness/must"
	"github.com/rollcall-fleet/rollcall/envoy"
)

func TestEnvoyThatListsNoListenerIsToldTheSetting(t *testing.T) {
	harness.Parallel(t)
	for _, api := range []envoy.API{envoy.ADS, envoy.DeltaADS} {
		t.Run(string(api), func(t *testing.T) {
			harness.Parallel(t)
			h := harness.New(t)
			server := h.AddEDS()
			app := h.AddUpstream()
			own := h.AddDynamicEnvoy(api)
			h.AwaitServiceUpstreams(h.Service, app)
			if output := h.AwaitWords("all is well", "status") + server.Log(); strings.Contains(output, "rollcall.listen") {
				t.Errorf("rollcall's own Envoy is reported:\n%s", output)
			}
			must.NoError(t, own.Stop(harness.Context(t)))

			boot := h.BootstrapWith("--dynamic", "--api", string(api), "--eds", h.Addresses.XDS)
			boot["node"] = map[string]any{"id": "edge-1", "cluster": "edge"}
			h.AddEnvoyWithBootstrap(h.WriteYAML("usual.yaml", boot))
			h.AwaitLogLine(server, "WARN", "rollcall.listen", "edge-1")
			h.AwaitOutput(0, []string{"edge-1", "rollcall.listen"}, "status")
		})
	}
}

func TestStatusNamesAnEnvoyFromWhichUpdatesAreWithheld(t *testing.T) {
	harness.Parallel(t)
	for _, api := range []envoy.API{envoy.ADS, envoy.DeltaADS} {
		t.Run(string(api), func(t *testing.T) {
			harness.Parallel(t)
			h := harness.New(t)
			server := h.AddEDS()
			h.AddEnvoy(api)
			lost := h.AddUpstream()
			h.AwaitUpstreams(lost)
			server.Kill()
			lost.Kill()
			must.NoError(t, os.Remove(harness.DatabaseOf(h)))

			h.AddEDS()
			harness.AssertContains(t, h.AwaitWords("withholds updates", "status"), "1 behind")
			h.AwaitUpstreams(h.AddUpstream())
			h.AwaitWords("0 behind", "status")
		})
	}
}
