package discovery

import (
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"testing"

	"github.com/rollcall-fleet/rollcall/e2e/harness"
	"github.com/rollcall-fleet/rollcall/e2e/harness/must"
	"github.com/rollcall-fleet/rollcall/envoy"
	"github.com/rollcall-fleet/rollcall/internal/localfleet"
)

// updatesForARemoval removes an endpoint that is still running, and returns how many updates Envoy needed to forget it.
func updatesForARemoval(h *harness.Fleet) int {
	h.T.Helper()
	updates := func() int { return must.Get(h.Admin.Updates(harness.Context(h.T), localfleet.Backend))(h.T) }
	stays, removed := h.AddUnroutedUpstream(), h.AddUnroutedUpstream()
	list := func(us ...*localfleet.Upstream) {
		h.RequestWithHeaders(http.StatusOK, http.MethodPut, "/edsservice/"+h.Service+"?wait=acked&timeout=50s",
			localfleet.HostList(harness.PortsOf(us)...))
		h.AwaitEndpoints(us...)
	}
	h.RequestService(http.StatusCreated, http.MethodPost, localfleet.HostList(stays.Port, removed.Port))
	h.AwaitUpstreams(stays, removed)
	before := updates()
	list(stays)
	list(stays, removed) // A late update for the removal would arrive before this one.
	return updates() - before - 1
}

func TestRemovalCostsTheEnvoyOfEnvoyRunOneUpdate(t *testing.T) {
	harness.Parallel(t)
	harness.ForEachTransport(t, func(h *harness.Fleet, api envoy.API) {
		h.AddEDS()
		h.AddEnvoy(api)
		if n := updatesForARemoval(h); n != 1 {
			h.T.Errorf("a removal took %d updates, want 1", n)
		}
	})
}

// Envoy would list the endpoint for as long as its checks pass, unless the cluster has ignore_health_on_host_removal.
func TestOneStepRemovesAnEndpointDespiteEnvoysHealthChecks(t *testing.T) {
	harness.Parallel(t)
	h := harness.New(t)
	h.AddEDS()
	boot := h.Bootstrap(envoy.DeltaADS)
	boot["node"].(map[string]any)["metadata"] = map[string]any{"rollcall": map[string]any{"one_step": true}}
	addHealthChecks(boot.Cluster(localfleet.Backend))
	h.AddEnvoyWithBootstrap(h.WriteYAML("one-step.yaml", boot))
	if n := updatesForARemoval(h); n != 1 {
		t.Errorf("a removal took %d updates, want 1", n)
	}
}

func TestEnvoyThatMayHaveOtherClustersKeepsBothSteps(t *testing.T) {
	harness.Parallel(t)
	for name, addEnvoy := range map[string]func(*harness.Fleet){
		"saved bootstrap": func(h *harness.Fleet) {
			h.AddEnvoyWithBootstrap(writeHealthCheckingBootstrap(h, envoy.GRPC))
		},
		"wrapper script": func(h *harness.Fleet) {
			wrapper := filepath.Join(h.Dir, "wrapper")
			script := fmt.Appendf(nil, "#!/bin/sh\nexec %q \"$@\"\n", must.Get(envoy.Find(h.Options.Envoy))(h.T))
			must.NoError(h.T, os.WriteFile(wrapper, script, 0o700))
			h.AddEnvoy(envoy.GRPC, "--envoy", wrapper)
		},
	} {
		t.Run(name, func(t *testing.T) {
			harness.Parallel(t)
			h := harness.New(t)
			h.AddEDS()
			addEnvoy(h)
			if n := updatesForARemoval(h); n < 2 {
				t.Errorf("a removal took %d updates, want both steps", n)
			}
		})
	}
}
