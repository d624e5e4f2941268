package e2e

import (
	"net/http"
	"testing"

	"github.com/rollcall-fleet/rollcall/envoy"
	"github.com/rollcall-fleet/rollcall/internal/localfleet"
)

// forEachTransport runs test once for each of Envoy's transports, in parallel.
func forEachTransport(t *testing.T, test func(*harness, envoy.API)) {
	t.Parallel()
	for _, api := range envoy.APIs() {
		t.Run(string(api), func(t *testing.T) {
			t.Parallel()
			test(newHarness(t), api)
		})
	}
}

func TestUpstreamsRegisterThemselvesAndDisappearWhenKilled(t *testing.T) {
	forEachTransport(t, func(h *harness, api envoy.API) {
		h.eds()
		h.envoy(api)
		h.awaitNoUpstreams()

		one := h.upstream()
		h.awaitUpstreams(one)
		a := h.Client.Get(h.t.Context())
		if got := a.Header.Get("Server"); got != "envoy" {
			h.t.Errorf("header server is %q, want envoy", got)
		}
		if len(one.ID) != 36 {
			h.t.Errorf("the uuid %q has %d characters, want 36", one.ID, len(one.ID))
		}

		two, three := h.upstream(), h.upstream()
		h.awaitUpstreams(one, two, three)

		two.Kill()
		h.awaitRemoval(two)
		h.awaitUpstreams(one, three)
	})
}

func TestSigtermOfAnUpstreamFailsNoRequest(t *testing.T) {
	forEachTransport(t, func(h *harness, api envoy.API) {
		h.eds()
		h.envoy(api, "--no-retries")
		one, two, three := h.upstream(), h.upstream(), h.upstream()
		h.awaitUpstreams(one, two, three)

		load := h.load()
		isTwo := func(a localfleet.Answer) bool { return a.ID() == two.ID }
		if _, err := load.First(testContext(h.t, waitTimeout), isTwo); err != nil {
			h.t.Fatal(err)
		}
		if err := two.Stop(testContext(h.t, waitTimeout)); err != nil {
			h.t.Error(err)
		}
		h.awaitRemoval(two)
		h.assertNoFailures(load)
		h.awaitUpstreams(one, three)
	})
}

func TestOperatorOverrules(t *testing.T) {
	forEachTransport(t, func(h *harness, api envoy.API) {
		h.eds()
		h.envoy(api)
		a, b, c := h.upstream(), h.upstream(), h.unroutedUpstream()
		h.awaitUpstreams(a, b)

		h.requestService(http.StatusCreated, http.MethodPost, localfleet.HostList(c.Port))
		h.awaitUpstreams(a, b, c)
		h.requestService(http.StatusConflict, http.MethodPost, localfleet.HostList(c.Port))

		h.requestService(http.StatusOK, http.MethodPut, localfleet.HostList())
		h.awaitNoUpstreams()
		h.requestService(http.StatusConflict, http.MethodPost, localfleet.HostList(c.Port))

		h.requestService(http.StatusOK, http.MethodPut, localfleet.HostList(c.Port, b.Port))
		h.awaitUpstreams(b, c)

		h.requestService(http.StatusNoContent, http.MethodDelete, "")
		h.awaitUpstreams(a, b)
		h.requestService(http.StatusNotFound, http.MethodDelete, "")
	})
}

func TestRestartOfTheEDSServerFailsNoRequest(t *testing.T) {
	forEachTransport(t, func(h *harness, api envoy.API) {
		eds := h.eds()
		h.envoy(api, "--no-retries")
		registered, manual := h.upstream(), h.unroutedUpstream()
		h.awaitUpstreams(registered)
		h.requestService(http.StatusCreated, http.MethodPost, localfleet.HostList(manual.Port))
		h.awaitUpstreams(registered, manual)

		load := h.load()
		if err := eds.Stop(testContext(h.t, waitTimeout)); err != nil {
			h.t.Error(err)
		}
		eds = h.eds()
		afterSigterm := h.upstream()
		h.awaitUpstreams(registered, manual, afterSigterm)

		eds.Kill()
		h.eds()
		afterKill := h.upstream()
		h.awaitUpstreams(registered, manual, afterSigterm, afterKill)
		h.assertNoFailures(load)
	})
}
