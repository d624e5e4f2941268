package e2e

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
	"github.com/rollcall-fleet/rollcall/e2e/faults"
	"github.com/rollcall-fleet/rollcall/internal/localfleet"
)

// A firewall drops the packets between one of two Envoys and a machine with two endpoints, which the EDS server still
// reaches. At first only that Envoy has callers, so nothing shows whether the path or the application is at fault.
func TestStatusNamesTheEnvoyThatCannotReachAMachine(t *testing.T) {
	const blocked, edge = 1, 3 // The hosts on either side of the firewall.
	defaults := localfleet.DefaultAddresses()
	_, xdsPort, _ := net.SplitHostPort(defaults.XDS)
	m := machinesOf(t, faults.Options{SpareHosts: 1, ServerFlags: []string{"--xds", "0.0.0.0:" + xdsPort}}, 2)
	ctx := testContext(t, 5*waitTimeout)
	must(t, 0, m.StartUpstream(blocked, "-p", "8081", "--gossip", m.Net.Addr(blocked)+":7947"))
	mustFunc(m.AwaitEndpointCount(ctx, 3))(t)

	dir := t.TempDir()
	program, args := m.Net.Command(edge, binary, "envoy", "run", "--envoy", envoyPath, "--dynamic", "--node-id", "edge-one",
		"--eds", m.Net.Addr(0)+":"+xdsPort)
	p := mustFunc(localfleet.Start(localfleet.Command{
		Name: "edge-one", Path: program, Args: args, Env: []string{"TMPDIR=" + dir}, LogFile: filepath.Join(dir, "envoy.log"),
	}))(t)
	t.Cleanup(p.Kill)
	callerAt := func(host int) *localfleet.Client {
		return localfleet.NewClientVia(defaults.Listener, true, m.Net.Dialer(host)).WithHost("myservice")
	}
	caller := callerAt(edge)
	must(t, 0, p.Await(ctx, func(ctx context.Context) error { return caller.Get(ctx).Failure() }))

	awaitProblem := func(parts ...string) (found client.Seen) {
		t.Helper()
		must(t, 0, localfleet.Eventually(testContext(t, 2*waitTimeout), func(ctx context.Context) error {
			var v client.Verdict
			if err := m.API.Get(ctx, "/verdict", &v); err != nil {
				return err
			}
			if slices.ContainsFunc(v.Problems, func(f client.Seen) bool { return f.Kind == "machine" }) {
				t.Fatalf("a machine is reported as down: %+v", v.Problems)
			}
			for _, found = range v.Problems {
				if !slices.ContainsFunc(parts, func(part string) bool { return !strings.Contains(found.Text, part) }) {
					return nil
				}
			}
			return fmt.Errorf("no problem mentions %q: %+v", parts, v.Problems)
		}))
		return found
	}
	began := time.Now()
	must(t, 0, m.Net.Partition(ctx, edge, blocked))
	defer localfleet.StartLoad(ctx, caller, 40).Stop()
	found := awaitProblem("machine "+m.Net.Addr(blocked), "all requests from Envoy edge-one", "5xx responses or cannot connect")
	requireNoticedInTime(t, began)
	if strings.Contains(found.Text, "firewall") {
		t.Errorf("the path is blamed although no other Envoy has tried: %s", found.Text)
	}

	began = time.Now()
	defer localfleet.StartLoad(ctx, callerAt(0), 20).Stop()
	found = awaitProblem("all requests from Envoy edge-one to "+m.Net.Addr(blocked), "other Envoys succeed", "firewalls")
	requireNoticedInTime(t, began)
}

// The application listens on another port than the one that rollcall run checks.
func TestStatusShowsAnApplicationWithTheWrongPort(t *testing.T) {
	t.Parallel()
	h := newHarness(t)
	h.eds()
	dir, port := h.pythonApp()
	wrongPort := strconv.Itoa(mustFunc(localfleet.FreePort())(t))
	run := func(checkedPort, timeout string) *localfleet.Process {
		return h.command(dir, "run", "--service", "shop", "--port", checkedPort, "--start-timeout", timeout,
			"--join", h.Addresses.Gossip, "--fleet", h.Pool, "--", "python3", "app.py", port)
	}
	p := run(wrongPort, "2s")
	_ = p.Wait(testContext(t, waitTimeout)) // The exit code is checked next.
	if code := p.ExitCode(); code != 1 {
		t.Fatalf("rollcall run exited with code %d, want 1", code)
	}
	h.awaitOutput(5, []string{"shop: 127.0.0.1:" + wrongPort + " failed to start", "the last check failed", "refused"}, "status")

	run(port, "1m")
	h.awaitOutput(0, []string{"all is well"}, "status")
}
