package status

import (
	"context"
	"fmt"
	"net"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/rollcall-fleet/rollcall/client"
	"github.com/rollcall-fleet/rollcall/e2e/harness"
	"github.com/rollcall-fleet/rollcall/e2e/harness/must"
	"github.com/rollcall-fleet/rollcall/e2e/harness/testfleet"
	"github.com/rollcall-fleet/rollcall/e2e/scenarios"
	"github.com/rollcall-fleet/rollcall/internal/localfleet"
)

// A firewall drops the packets between one of two Envoys and a machine with two endpoints, which the EDS server still
// reaches. At first only that Envoy has callers, so nothing shows whether the path or the application is at fault.
func TestStatusNamesTheEnvoyThatCannotReachAMachine(t *testing.T) {
	harness.Parallel(t)
	const blocked, edge = 1, 3 // The hosts on either side of the firewall.
	defaults := localfleet.DefaultAddresses()
	_, xdsPort, _ := net.SplitHostPort(defaults.XDS)
	m := harness.NewFaultMachines(t, scenarios.Options{SpareHosts: 1, ServerFlags: []string{"--xds", "0.0.0.0:" + xdsPort}}, 2)
	ctx := harness.ContextFor(t, 5*harness.Timeout)
	must.NoError(t, m.StartUpstream(blocked, "-p", "8081", "--gossip", m.Net.Addr(blocked)+":7947"))
	must.Get(m.AwaitEndpointCount(ctx, 3))(t)

	dir := t.TempDir()
	program, args := m.Net.Command(edge, harness.Binary, "envoy", "run", "--envoy", harness.EnvoyPath, "--dynamic", "--node-id", "edge-one",
		"--eds", m.Net.Addr(0)+":"+xdsPort)
	p := harness.Start(t, localfleet.Command{
		Name: "edge-one", Path: program, Args: args, Env: []string{"TMPDIR=" + dir}, LogFile: filepath.Join(dir, "envoy.log"),
	})
	callerAt := func(host int) *testfleet.Client {
		return testfleet.NewClientVia(defaults.Listener, true, m.Net.Dialer(host)).WithHost("myservice")
	}
	caller := callerAt(edge)
	must.NoError(t, p.Await(ctx, func(ctx context.Context) error { return caller.Get(ctx).Failure() }))

	awaitProblem := func(parts ...string) (found client.Seen) {
		t.Helper()
		must.NoError(t, localfleet.Eventually(harness.ContextFor(t, 2*harness.Timeout), func(ctx context.Context) error {
			var v client.Verdict
			if err := m.API.Get(ctx, "/verdict", &v); err != nil {
				return err
			}
			if slices.ContainsFunc(v.Problems, func(f client.Seen) bool { return f.Kind == "machine" }) {
				t.Fatalf("a machine is reported as down: %+v", v.Problems)
			}
			for _, found = range v.Problems {
				if harness.ContainsAll(found.Text, parts) {
					return nil
				}
			}
			return fmt.Errorf("no problem mentions %q: %+v", parts, v.Problems)
		}))
		return found
	}
	began := time.Now()
	must.NoError(t, m.Net.Partition(ctx, edge, blocked))
	defer localfleet.StartLoad(ctx, caller, 40).Stop()
	found := awaitProblem("machine "+m.Net.Addr(blocked), "all requests from Envoy edge-one", "5xx responses or cannot connect")
	requireNoticedInTime(t, began)
	if strings.Contains(found.Text, "firewall") {
		t.Errorf("the path is blamed although no other Envoy has tried: %s", found.Text)
	}

	began = time.Now()
	defer localfleet.StartLoad(ctx, callerAt(0), 20).Stop()
	found = awaitProblem("all requests from Envoy edge-one on ", " to "+m.Net.Addr(blocked), "other Envoys succeed", "firewalls")
	requireNoticedInTime(t, began)
}

// The application listens on another port than the one that rollcall run checks.
func TestStatusShowsAnApplicationWithTheWrongPort(t *testing.T) {
	harness.Parallel(t)
	h := harness.New(t)
	h.AddEDS()
	dir, port := h.WritePythonApp()
	wrongPort := strconv.Itoa(harness.FreePort(t))
	run := func(checkedPort, timeout string) *localfleet.Process {
		return h.StartRollcall(dir, "run", "--service", "shop", "--port", checkedPort, "--start-timeout", timeout,
			"--join", h.Addresses.Gossip, "--fleet", h.Pool, "--", "python3", "app.py", port)
	}
	p := run(wrongPort, "2s")
	_ = p.Wait(harness.Context(t)) // The exit code is checked next.
	if code := p.ExitCode(); code != 1 {
		t.Fatalf("rollcall run exited with code %d, want 1", code)
	}
	harness.AssertContains(t, p.Log(), "check that the application listens on the port in --port")
	h.AwaitOutput(5, []string{"shop: 127.0.0.1:" + wrongPort + " failed to start", "the last check failed", "refused"}, "status")

	run(port, "1m")
	h.AwaitOutput(0, []string{"all is well"}, "status")
}
