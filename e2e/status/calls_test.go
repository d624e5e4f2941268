package status

import (
	"context"
	"errors"
	"net/http"
	"strings"
	"syscall"
	"testing"

	"github.com/rollcall-fleet/rollcall/e2e/harness"
	"github.com/rollcall-fleet/rollcall/e2e/harness/must"
	"github.com/rollcall-fleet/rollcall/envoy"
	"github.com/rollcall-fleet/rollcall/internal/calls"
	"github.com/rollcall-fleet/rollcall/internal/localfleet"
)

func TestStoppedServiceBehindATCPListenerIsAProblemUntilItIsRetired(t *testing.T) {
	harness.Parallel(t)
	p := harness.NewPair(t, "--forget", "1s")
	u := p.AddUpstream()
	p.AddDynamicEnvoy(envoy.DeltaADS, "--tcp", localfleet.LoopbackAddr(harness.FreePort(t))+"="+p.Service)
	p.AwaitProxied(p.Service, "/", http.StatusOK, "")
	must.NoError(t, u.Stop(harness.Context(t)))
	awaitOpening(p, 5, p.Service+": no endpoint in service for ")
	p.AwaitOutput(5, []string{"rollcall retire " + p.Service}, "status")
	p.Rollcall("retire", p.Service)
	awaitAllIsWell(p)
}

func TestProbeOfCallsReachesNoServiceOrLogAndNoticesAFrozenEnvoy(t *testing.T) {
	harness.Parallel(t)
	for version, path := range harness.SupportedEnvoys(t) {
		t.Run(version, func(t *testing.T) {
			harness.Parallel(t)
			h := harness.New(t)
			h.AddEDS()
			addService(h, "cart", startApp(h, behaveAsAsked))
			addService(h, "other", startApp(h, behaveAsAsked))
			h.Rollcall("route", "set", "*", "cart") // This route would get any ordinary request.
			logged := harness.New(t)
			listener := logged.Addresses.Listener
			boot := h.BootstrapWith("--dynamic", "--eds", h.Addresses.XDS, "--listen", listener, "--admin", logged.Addresses.Admin,
				"--node-id", calls.NodeID)
			node, _ := boot["node"].(map[string]any)
			node["metadata"] = map[string]any{"rollcall": map[string]any{
				"listen": []any{listener}, "listener": map[string]any{"limit_hops": true, "access_log": true},
			}}
			proxy := h.StartRollcall(t.TempDir(), "envoy", "run", "--envoy", path, "--bootstrap", h.WriteYAML("envoy.yaml", boot))

			// Only an Envoy without --bootstrap reports its figures.
			h.AddDynamicEnvoy(envoy.DeltaADS, "--envoy", path, "--server", h.Addresses.HTTP)
			for _, through := range []*harness.Fleet{h, logged} {
				through.AwaitProxied("other", "/", http.StatusOK, "")
				if !calls.Responds(t.Context(), through.Addresses.Listener) {
					t.Fatal("a working Envoy fails the probe")
				}
				callAtOnce(through, 1, "anything.test", "/error", http.StatusInternalServerError)
			}
			awaitCallers(h, h.Addresses, "cart", hasCounts(1, 1, 0))
			h.Eventually("the access log", func(context.Context) error {
				if !strings.Contains(proxy.Log(), "anything.test/error") {
					return errors.New("it lacks the last request")
				}
				return nil
			})
			if strings.Contains(proxy.Log(), "rollcall-probe") {
				t.Errorf("the probe is in the log:\n%s", proxy.Log())
			}

			pid := harness.ChildOf(t, proxy.PID())
			harness.Suspend(t, pid)
			if calls.Responds(t.Context(), listener) {
				t.Error("a frozen Envoy passes the probe")
			}
			must.NoError(t, syscall.Kill(pid, syscall.SIGCONT))
		})
	}
}
