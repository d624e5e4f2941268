package failure

import (
	"testing"
	"time"

	"github.com/rollcall-fleet/rollcall/e2e/harness"
	"github.com/rollcall-fleet/rollcall/e2e/harness/must"
	"github.com/rollcall-fleet/rollcall/e2e/scenarios"
)

// A firewall rejects an EDS server's TCP connections to the upstreams. Gossip over UDP passes, so
// their processes answer its challenges. They have some 50 ms for that, which no other test may take.
func TestAFirewallThatRejectsTakesNoEndpointOut(t *testing.T) {
	harness.Alone(t)
	for _, tt := range []struct {
		with      string
		upstreams int
	}{{"tcp reset", 3}, {"icmp port-unreachable", 10}} {
		t.Run(tt.with, func(t *testing.T) {
			harness.Parallel(t) // with each other
			m := harness.NewFaultMachines(t, scenarios.Options{}, tt.upstreams)
			ctx := harness.ContextFor(t, 2*harness.Timeout)
			must.NoError(t, m.Reject(ctx, tt.with))
			harness.AssertKeepsEndpoints(t, m, 5*time.Second)
			must.NoError(t, m.AwaitGuarded(ctx, tt.upstreams))
			harness.AwaitLog(t, m.EDS, "endpoints fail or time out, but their processes are alive")
			must.NoError(t, m.Kill(1))
			took, err := m.AwaitEndpointCount(ctx, tt.upstreams-1)
			if must.Get(took, err)(t) > 10*time.Second {
				t.Errorf("a process that died behind the firewall is out after %s", took)
			}
			must.NoError(t, m.StartUpstream(1))
			must.NoError(t, m.Reject(ctx, ""))
			must.NoError(t, m.AwaitUnguarded(ctx))
			harness.AssertKeepsEndpoints(t, m, 2*time.Second)
		})
	}
}

// A firewall drops an EDS server's packets to the serving ports only: every upstream seems to hang,
// and none answers.
func TestAFirewallThatDropsTakesNoEndpointOut(t *testing.T) {
	harness.Parallel(t)
	const upstreams = 3
	m := harness.NewFaultMachines(t, scenarios.Options{}, upstreams)
	ctx := harness.ContextFor(t, 2*harness.Timeout)
	must.NoError(t, m.Drop(ctx))
	must.NoError(t, m.AwaitGuarded(ctx, upstreams))
	harness.AssertKeepsEndpoints(t, m, 5*time.Second)
	must.NoError(t, m.Reject(ctx, ""))
	must.NoError(t, m.AwaitUnguarded(ctx))
}

// A firewall between one of two EDS servers and endpoints rejects what it does not let through as
// nftables and iptables do by default: over UDP, too, and with few of the ICMP messages that say so.
func TestAFirewallThatRejectsAllByDefaultTakesNoEndpointOut(t *testing.T) {
	harness.Parallel(t)
	const upstreams = 6
	for family, ipv6 := range map[string]bool{"IPv4": false, "IPv6": true} {
		t.Run(family, func(t *testing.T) {
			harness.Parallel(t)
			m := harness.NewFaultMachines(t, scenarios.Options{IPv6: ipv6, Mixed: true, SpareHosts: 1}, upstreams)
			ctx := harness.ContextFor(t, 5*harness.Timeout)
			must.NoError(t, m.StartServer(ctx, upstreams+1))
			for _, apart := range [][]int{{1}, {2}, {3}, {1, 2, 3, 4}, {1, 2, 3, 4, 5, 6}} {
				must.NoError(t, m.Net.RejectHosts(ctx, 0, "output", apart...))
				harness.AssertKeepsEndpoints(t, m, 3*time.Second)
				must.NoError(t, m.Net.RejectHosts(ctx, 0, "output"))
				must.NoError(t, m.AwaitUnguarded(ctx))
				for _, host := range apart {
					must.NoError(t, m.Net.RejectHosts(ctx, host, "input", 0))
				}
				harness.AssertKeepsEndpoints(t, m, 3*time.Second)
				for _, host := range apart {
					must.NoError(t, m.Net.RejectHosts(ctx, host, "input"))
				}
				must.NoError(t, m.AwaitUnguarded(ctx))
			}
			must.NoError(t, m.Net.RejectHosts(ctx, 0, "output", 1, 2, 3, 4, 5, 6))
			must.NoError(t, m.AwaitGuarded(ctx, upstreams))
			must.NoError(t, m.Kill(1))
			must.NoError(t, m.Kill(2))
			if took := must.Get(m.AwaitEndpointCount(ctx, upstreams-2))(t); took > 20*time.Second {
				t.Errorf("processes that died behind the firewall are out after %s", took)
			}
		})
	}
}
