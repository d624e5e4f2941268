package discovery

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"syscall"
	"testing"
	"time"

	"github.com/rollcall-fleet/rollcall/client"
	"github.com/rollcall-fleet/rollcall/e2e/harness"
	"github.com/rollcall-fleet/rollcall/e2e/harness/must"
	"github.com/rollcall-fleet/rollcall/envoy"
	"github.com/rollcall-fleet/rollcall/internal/localfleet"
)

// firmWithin is how long a removed host that answers health checks may get requests after Envoy has acknowledged the
// removal.
const firmWithin = time.Second

// writeHealthCheckingBootstrap writes a bootstrap with a cluster that checks the health of its endpoints, so that Envoy
// keeps using a removed one while its checks succeed. Panic threshold and merge window have Envoy's
// defaults.
func writeHealthCheckingBootstrap(h *harness.Fleet, api envoy.API, args ...string) string {
	h.T.Helper()
	boot := h.Bootstrap(api, append(args, "--no-retries")...)
	cluster := boot.Cluster(localfleet.Backend)
	delete(cluster, "ignore_health_on_host_removal")
	delete(cluster, "common_lb_config")
	addHealthChecks(cluster)
	return h.WriteYAML("checking.yaml", boot)
}

func addHealthChecks(cluster map[string]any) {
	cluster["health_checks"] = []any{map[string]any{
		"interval": "1s", "timeout": "1s", "no_traffic_interval": "1s",
		"healthy_threshold": 1, "unhealthy_threshold": 1000,
		"http_health_check": map[string]any{"path": "/healthz"},
	}}
}

// An Envoy with active health checks keeps a host that EDS has removed until a check fails. The EDS
// server must therefore mark it as unhealthy first.
func TestRemovedEndpointGetsNoRequestsDespiteEnvoysHealthChecks(t *testing.T) {
	harness.Parallel(t)
	harness.ForEachTransport(t, func(h *harness.Fleet, api envoy.API) {
		h.AddEDS()
		h.AddEnvoyWithBootstrap(writeHealthCheckingBootstrap(h, api, "--refresh-delay", "100ms"))
		a, b, c, d := h.AddUpstream(), h.AddUpstream(), h.AddUnroutedUpstream(), h.AddUpstream()
		h.RequestService(http.StatusOK, http.MethodPut, localfleet.HostList(a.Port, b.Port, c.Port, d.Port))
		h.AwaitUpstreams(a, b, c, d)

		load := h.StartLoad()
		assertOnlyTheseRemain(h, load, []*localfleet.Upstream{a, b, c}, d)
		assertOnlyTheseRemain(h, load, []*localfleet.Upstream{a}, b, c) // more than half are unhealthy for a moment
		h.AssertNoFailures(load)
	})
}

// An Envoy that rarely polls may not receive the unhealthy state of a host before the host is
// removed for other clients.
func TestRemovedEndpointGetsNoRequestsFromAnEnvoyThatPollsRarely(t *testing.T) {
	harness.Parallel(t)
	h := harness.New(t)
	h.AddEDS()
	h.AddEnvoyWithBootstrap(writeHealthCheckingBootstrap(h, envoy.REST))
	a, b, c := h.AddUpstream(), h.AddUpstream(), h.AddUpstream()
	h.RequestService(http.StatusOK, http.MethodPut, localfleet.HostList(a.Port, b.Port, c.Port))
	h.AwaitUpstreams(a, b, c)

	load := h.StartLoad()
	assertOnlyTheseRemain(h, load, []*localfleet.Upstream{a, b}, c)
	h.AssertNoFailures(load)
}

// If fewer than half of its hosts are healthy, Envoy ignores health by default. When most endpoints
// of a service die, they get no requests once Envoy has the update, whatever another Envoy
// acknowledges and however rarely this one polls.
func TestMostOfAServiceThatDiesGetsNoRequests(t *testing.T) {
	harness.Parallel(t)
	for _, api := range []envoy.API{envoy.GRPC, envoy.DeltaADS, envoy.REST} {
		t.Run(string(api), func(t *testing.T) {
			harness.Parallel(t)
			h := harness.New(t)
			h.AddEDS()
			boot := h.Bootstrap(api, "--no-retries", "--refresh-delay", "3s")
			delete(boot.Cluster(localfleet.Backend), "common_lb_config")
			h.AddEnvoyWithBootstrap(h.WriteYAML("panic.yaml", boot))
			stopped := h.AddExtraEnvoy(h.Addresses, envoy.GRPC).PID
			us := []*localfleet.Upstream{h.AddUpstream(), h.AddUpstream(), h.AddUpstream(), h.AddUpstream(), h.AddUpstream()}
			h.AwaitUpstreams(us...)

			must.NoError(t, syscall.Kill(stopped, syscall.SIGSTOP))
			t.Cleanup(func() { _ = syscall.Kill(stopped, syscall.SIGCONT) })
			load := h.StartLoad()
			for _, u := range us[:3] {
				must.NoError(t, u.Signal(syscall.SIGKILL))
			}
			want := []string{localfleet.LoopbackAddr(us[3].Port), localfleet.LoopbackAddr(us[4].Port)}
			slices.Sort(want)
			h.Eventually("envoy has the deaths", func(ctx context.Context) error {
				healthy, err := h.Admin.HealthyAddrs(ctx, localfleet.Backend)
				if err == nil && !slices.Equal(healthy, want) {
					err = fmt.Errorf("healthy are %v, want %v", healthy, want)
				}
				return err
			})
			updated := time.Now().Add(time.Second) // time for every worker thread of Envoy to apply it, also on a busy machine
			time.Sleep(2 * time.Second)            // No request may fail in the second that follows the update.
			failed := 0
			for _, a := range load.Stop() {
				if a.Sent.After(updated) && a.Failure() != nil {
					failed++
				}
			}
			if failed > 0 {
				t.Errorf("%d requests went to the dead after Envoy had the update", failed)
			}
		})
	}
}

// assertOnlyTheseRemain makes us the hosts of the service, and fails the test if a removed one gets requests for
// longer than firmWithin after Envoy has acknowledged that.
func assertOnlyTheseRemain(h *harness.Fleet, load *localfleet.Load, us []*localfleet.Upstream, gone ...*localfleet.Upstream) {
	h.T.Helper()
	ports := harness.PortsOf(us)
	for _, u := range gone {
		if _, err := load.First(harness.Context(h.T), func(a localfleet.Answer) bool { return a.ID() == u.ID }); err != nil {
			h.T.Fatalf("no request to a host that is about to be removed: %v", err)
		}
	}
	_, body := h.RequestWithHeaders(http.StatusOK, http.MethodPut, "/edsservice/"+h.Service+"?wait=acked&timeout=50s", localfleet.HostList(ports...))
	var waited client.Waited
	if err := json.Unmarshal([]byte(body), &waited); err != nil || !waited.Acked || waited.By != 1 {
		h.T.Fatalf("Envoy has not acknowledged the removal: %s", body)
	}
	answered := time.Now()
	time.Sleep(firmWithin + 2*time.Second) // The load continues past the limit, so that a late request would be seen.
	for _, u := range gone {
		var last time.Duration
		for _, a := range load.Answers() {
			if a.ID() == u.ID {
				last = a.Sent.Sub(answered)
			}
		}
		h.T.Logf("the last request to a removed host was sent %s after the acknowledgement", last)
		if last > firmWithin {
			h.T.Errorf("a removed host got requests for %s, want at most %s", last, firmWithin)
		}
	}
}
