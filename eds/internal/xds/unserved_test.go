package xds

import (
	"testing"

	"github.com/rollcall-fleet/rollcall/eds/internal/xds/routing"
)

func TestRoutesOfAnotherNameAreEmptyAndTheLogNamesTheRightOne(t *testing.T) {
	var log lines
	onEachRouter(t, Options{Logger: log.logger()}, func(t *testing.T, s *runningServer, open func() router) {
		s.Update(settled(service("shop", hostA)))
		c := open()
		c.ask(routing.RoutesURL, "local_route")
		if got := expectResponse(t, c, routing.RoutesURL, "local_route"); len(got.hosts) > 0 {
			t.Errorf("it has routes for %q", got.hosts)
		}
		both := open()
		both.ask(routing.RoutesURL, "local_route", routing.RoutesName)
		if got := expectResponse(t, both, routing.RoutesURL, "rollcall local_route"); len(got.hosts) == 0 {
			t.Error("the other one has no routes")
		}
	})
	if warnings := log.with("level=WARN", "local_route", "exists=rollcall"); len(warnings) != 4 {
		t.Errorf("of 4 streams, %d warnings: %q", len(warnings), warnings)
	}
}

// Envoy waits 15 s for what it is not answered about.
func TestTypesThatAreNotServedAreAnsweredWhereEnvoyTakesAnAnswer(t *testing.T) {
	onEachRouter(t, Options{}, func(t *testing.T, s *runningServer, open func() router) {
		s.Update(settled(service("shop", hostA)))
		c := open()
		c.ask(runtimeURL, "layer")
		c.answer(expectResponse(t, c, runtimeURL, "layer"), "") // which is not answered
		c.ask(scopesURL)
		c.answer(expectResponse(t, c, scopesURL, ""), "")
		c.ask(sdsURL, "cert")
		if _, delta := c.(deltaRouter); delta {
			c.answer(expectResponse(t, c, sdsURL, "-cert"), "")
		}
		c.ask("type.googleapis.com/envoy.config.core.v3.TypedExtensionConfig", "filter") // Envoy would never start
		c.ask(routing.ClusterURL)
		expectResponse(t, c, routing.ClusterURL, "shop")
	})
}

func TestRuntimeLayerThatIsAddedLaterIsAnswered(t *testing.T) {
	r := sotwRouter{openADS(t, start(t, Options{}).conn)}
	r.ask(runtimeURL, "layer")
	r.answer(expectResponse(t, r, runtimeURL, "layer"), "")
	r.ask(runtimeURL, "layer", "another")
	expectResponse(t, r, runtimeURL, "layer another")
}
