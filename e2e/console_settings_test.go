package e2e

import (
	"testing"

	"github.com/rollcall-fleet/rollcall/envoy"
)

func TestConsoleOverridesAndRestoresASetting(t *testing.T) {
	t.Parallel()
	h := newHarness(t)
	h.eds()
	h.dynamicEnvoy(envoy.DeltaADS)
	h.upstream("--sticky")
	h.awaitHealthyCount(h.Service, 1)
	c := h.console()

	c.open("#/services/myservice")
	c.click("", "Settings")
	c.fill("request-timeout", "soon")
	c.shows(`request_timeout "soon" is not valid`)
	c.fill("request-timeout", "2m")
	c.shows("1 of 1 endpoint will be in service")
	c.done("Save")
	c.shows("request-timeout 2m0s. No expiry.")
	c.open("#/routes")
	c.shows("sticky, request-timeout 2m0s")

	c.open("#/services/myservice")
	c.click("", "Settings")
	c.fill("request-timeout", "")
	c.shows("1 of 1 endpoint will be in service")
	c.done("Save")
	h.awaitWords("request-timeout off default", "set", h.Service)
	c.assertNoProblems(noMachines, "?dry_run=true") // The preview of the invalid value fails.
}
