package e2e

import (
	"fmt"
	"testing"

	"github.com/rollcall-fleet/rollcall/internal/localfleet"
)

// A refused container has no endpoint, so the console has to show it wherever an operator would look for one.
func TestConsoleShowsWhyAnAgentRefusedAContainer(t *testing.T) {
	t.Parallel()
	h := newHarness(t)
	h.eds()
	engine := startFakeEngine(t)
	engine.add("shop", &localfleet.Upstream{Process: h.upstream().Process, Port: 70000})
	terminal(t, t.TempDir(), fmt.Sprintf("rollcall agent --joined none --join %s --fleet %s --gossip 127.0.0.1:0 "+
		"--name web-1 --containers %s", h.Addresses.Gossip, h.Pool, engine.socket))
	c := h.console()
	for screen, heading := range map[string]string{
		"#/": "EDS server", "#/places": "Containers that are not served", "#/services/shop": "This service has no endpoints",
	} {
		c.open(screen)
		c.shows(heading)
		c.shows(`container app-70000 on machine web-1 is not served: label rollcall.port: "70000" is not a port`)
	}
}
