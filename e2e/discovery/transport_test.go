package discovery

import (
	"net/http"
	"testing"

	"github.com/rollcall-fleet/rollcall/e2e/harness"
	"github.com/rollcall-fleet/rollcall/envoy"
	"github.com/rollcall-fleet/rollcall/internal/localfleet"
)

func TestUpstreamsRegisterThemselvesAndDisappearWhenKilled(t *testing.T) {
	harness.Parallel(t)
	harness.ForEachTransport(t, func(h *harness.Fleet, api envoy.API) {
		h.AddEDS()
		h.AddEnvoy(api)
		h.AwaitNoUpstreams()

		one := h.AddUpstream()
		h.AwaitUpstreams(one)
		a := h.Client.Get(h.T.Context())
		if got := a.Header.Get("Server"); got != "envoy" {
			h.T.Errorf("header server is %q, want envoy", got)
		}
		if len(one.ID) != 36 {
			h.T.Errorf("the uuid %q has %d characters, want 36", one.ID, len(one.ID))
		}

		two, three := h.AddUpstream(), h.AddUpstream()
		h.AwaitUpstreams(one, two, three)

		two.Kill()
		h.AwaitRemoval(two)
		h.AwaitUpstreams(one, three)
	})
}

func TestSigtermOfAnUpstreamFailsNoRequest(t *testing.T) {
	harness.Parallel(t)
	harness.ForEachTransport(t, func(h *harness.Fleet, api envoy.API) {
		h.AddEDS()
		h.AddEnvoy(api, "--no-retries")
		one, two, three := h.AddUpstream(), h.AddUpstream(), h.AddUpstream()
		h.AwaitUpstreams(one, two, three)

		load := h.StartLoad()
		isTwo := func(a localfleet.Answer) bool { return a.ID() == two.ID }
		if _, err := load.First(harness.Context(h.T), isTwo); err != nil {
			h.T.Fatal(err)
		}
		if err := two.Stop(harness.Context(h.T)); err != nil {
			h.T.Error(err)
		}
		h.AwaitRemoval(two)
		h.AssertNoFailures(load)
		h.AwaitUpstreams(one, three)
	})
}

func TestManualListReplacesDiscoveredEndpoints(t *testing.T) {
	harness.Parallel(t)
	harness.ForEachTransport(t, func(h *harness.Fleet, api envoy.API) {
		h.AddEDS()
		h.AddEnvoy(api)
		a, b, c := h.AddUpstream(), h.AddUpstream(), h.AddUnroutedUpstream()
		h.AwaitUpstreams(a, b)

		h.RequestService(http.StatusCreated, http.MethodPost, localfleet.HostList(c.Port))
		h.AwaitUpstreams(a, b, c)
		h.RequestService(http.StatusConflict, http.MethodPost, localfleet.HostList(c.Port))

		h.RequestService(http.StatusOK, http.MethodPut, localfleet.HostList())
		h.AwaitNoUpstreams()
		h.RequestService(http.StatusConflict, http.MethodPost, localfleet.HostList(c.Port))

		h.RequestService(http.StatusOK, http.MethodPut, localfleet.HostList(c.Port, b.Port))
		h.AwaitUpstreams(b, c)

		h.RequestService(http.StatusNoContent, http.MethodDelete, "")
		h.AwaitUpstreams(a, b)
		h.RequestService(http.StatusNotFound, http.MethodDelete, "")
	})
}

func TestRestartOfTheEDSServerFailsNoRequest(t *testing.T) {
	harness.Parallel(t)
	harness.ForEachTransport(t, func(h *harness.Fleet, api envoy.API) {
		eds := h.AddEDS()
		h.AddEnvoy(api, "--no-retries")
		registered, manual := h.AddUpstream(), h.AddUnroutedUpstream()
		h.AwaitUpstreams(registered)
		h.RequestService(http.StatusCreated, http.MethodPost, localfleet.HostList(manual.Port))
		h.AwaitUpstreams(registered, manual)

		load := h.StartLoad()
		if err := eds.Stop(harness.Context(h.T)); err != nil {
			h.T.Error(err)
		}
		eds = h.AddEDS()
		afterSigterm := h.AddUpstream()
		h.AwaitUpstreams(registered, manual, afterSigterm)

		eds.Kill()
		h.AddEDS()
		afterKill := h.AddUpstream()
		h.AwaitUpstreams(registered, manual, afterSigterm, afterKill)
		h.AssertNoFailures(load)
	})
}
