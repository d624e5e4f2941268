package xds

import (
	"testing"

	"github.com/rollcall-fleet/rollcall/eds/internal/xds/routing"
)

// The server also logs a warning with the name of the route configuration that does exist.
func TestRequestForAnUnknownRouteConfigurationReturnsNoRoutes(t *testing.T) {
	var log lines
	onEachADSStream(t, Options{Logger: log.logger()}, func(t *testing.T, s *runningServer, open func() configClient) {
		s.Update(settled(service("shop", hostA)))
		c := open()
		c.ask(routing.RoutesURL, "local_route")
		if got := expectResponse(t, c, routing.RoutesURL, "local_route"); len(got.hosts) > 0 {
			t.Errorf("the unknown route configuration has routes for %q, want none", got.hosts)
		}
		both := open()
		both.ask(routing.RoutesURL, "local_route", routing.RoutesName)
		if got := expectResponse(t, both, routing.RoutesURL, "rollcall local_route"); len(got.hosts) == 0 {
			t.Error("got no routes, want those of the rollcall route configuration")
		}
	})
	if warnings := log.with("level=WARN", "local_route", "exists=rollcall"); len(warnings) != 4 {
		t.Errorf("logged %d warnings for 4 streams, want 4: %q", len(warnings), warnings)
	}
}

// Envoy waits 15 s for a resource if it gets no response.
func TestMostUnsupportedResourceTypesGetAnEmptyResponse(t *testing.T) {
	onEachADSStream(t, Options{}, func(t *testing.T, s *runningServer, open func() configClient) {
		s.Update(settled(service("shop", hostA)))
		c := open()
		c.ask(runtimeURL, "layer")
		c.answer(expectResponse(t, c, runtimeURL, "layer"), "") // The ACK gets no response.
		c.ask(scopesURL)
		c.answer(expectResponse(t, c, scopesURL, ""), "")
		c.ask(sdsURL, "cert")
		if _, delta := c.(deltaConfigClient); delta {
			c.answer(expectResponse(t, c, sdsURL, "-cert"), "")
		}
		// If this request were answered, Envoy would never start.
		c.ask("type.googleapis.com/envoy.config.core.v3.TypedExtensionConfig", "filter")
		c.ask(routing.ClusterURL)
		expectResponse(t, c, routing.ClusterURL, "shop")
	})
}

func TestSubscribingToASecondRTDSLayerReturnsBothLayers(t *testing.T) {
	r := sotwConfigClient{openADS(t, start(t, Options{}).conn)}
	r.ask(runtimeURL, "layer")
	r.answer(expectResponse(t, r, runtimeURL, "layer"), "")
	r.ask(runtimeURL, "layer", "another")
	expectResponse(t, r, runtimeURL, "layer another")
}
