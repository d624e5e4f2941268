package proxyless

import (
	"context"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/rollcall-fleet/rollcall/client"
	"github.com/rollcall-fleet/rollcall/e2e/callers"
	"github.com/rollcall-fleet/rollcall/e2e/harness"
	"github.com/rollcall-fleet/rollcall/e2e/harness/grpcapps"
	"github.com/rollcall-fleet/rollcall/e2e/harness/must"
	"github.com/rollcall-fleet/rollcall/internal/localfleet"
	"github.com/rollcall-fleet/rollcall/internal/testutil/prereq"
)

func TestGRPCProgramsFollowADeploymentAfterTheDeathOfAnEDSServer(t *testing.T) {
	harness.Parallel(t)
	followAfterADeath(t, callers.Go, callers.Python)
}

// followAfterADeath has programs know two EDS servers by one name. One of the two dies, and then a server
// replaces another.
func followAfterADeath(t *testing.T, languages ...string) {
	t.Helper()
	prereq.Root(t, "replace /etc/hosts in a mount namespace")
	built, h := grpcapps.Build(t, languages...), harness.New(t)
	_, port, _ := net.SplitHostPort(h.Addresses.XDS)
	second := harness.FreeAddresses(t)
	second.XDS = "127.0.0.2:" + port
	p := h.PairWith(second)
	hosts := filepath.Join(t.TempDir(), "hosts")
	must.NoError(t, os.WriteFile(hosts, []byte("127.0.0.1 localhost\n127.0.0.1 eds.example.org\n127.0.0.2 eds.example.org\n"), 0o600))

	deploy := func() callers.Backend {
		b := must.Get(built.StartBackend(h.Local, "payments", harness.FreePort(t), "--join", second.Gossip))(t)
		t.Cleanup(b.Kill)
		must.NoError(t, b.Await(harness.Context(t), func(ctx context.Context) error {
			s, err := p.APIs[1].Service(ctx, "payments")
			if !slices.ContainsFunc(s.Hosts, func(h localfleet.Host) bool { return h.Served && fmt.Sprintf("%s:%d", h.IP, h.Port) == b.Addr }) {
				return fmt.Errorf("%s is not in service: %v, %w", b.Addr, s.Hosts, err)
			}
			return nil
		}))
		return b
	}
	old := deploy()
	programs := make(map[string]grpcapps.Caller)
	for _, language := range languages {
		o := grpcapps.CallerOptions(h, slices.Concat([]string{"unshare", "--mount", "sh", "-c", `mount --bind "$0" /etc/hosts && exec "$@"`, hosts}, built.Callers[language]))
		o.Flags = []string{"--eds", "eds.example.org:" + port}
		programs[language] = grpcapps.StartCaller(h, o)
		programs[language].AwaitBackends(old.Addr)
	}

	p.Servers[0].Kill()
	successor := deploy()
	// A drain waits only a few seconds for gRPC applications to reconnect, which is too short on a busy machine.
	h.Eventually("every application is connected to the remaining EDS server", func(ctx context.Context) error {
		var service client.Service
		err := p.APIs[1].Get(ctx, "/edsservice/payments", &service)
		if err == nil && service.Clients != len(programs) {
			err = fmt.Errorf("it has %d clients, want %d", service.Clients, len(programs))
		}
		return err
	})
	must.NoError(t, old.Stop(harness.ContextFor(t, 2*harness.Timeout)))
	for language, c := range programs {
		if seen := c.Call(20); seen[successor.Addr] != 20 {
			t.Errorf("%s: 20 calls after the deployment ended as %v, want all at %s", language, seen, successor.Addr)
		}
	}
}
