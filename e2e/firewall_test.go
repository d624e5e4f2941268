package e2e

import (
	"testing"
	"time"

	"github.com/rollcall-fleet/rollcall/e2e/faults"
)

// A firewall rejects an EDS server's TCP connections to the upstreams. Gossip over UDP passes, so
// their processes answer its challenges. They have some 50 ms for that, which no other test may take.
func TestAFirewallThatRejectsTakesNoEndpointOut(t *testing.T) {
	for _, tt := range []struct {
		with      string
		upstreams int
	}{{"tcp reset", 3}, {"icmp port-unreachable", 10}} {
		t.Run(tt.with, func(t *testing.T) {
			t.Parallel() // with each other
			m := machinesAlone(t, faults.Options{}, tt.upstreams)
			ctx := testContext(t, 2*waitTimeout)
			must(t, 0, m.Reject(ctx, tt.with))
			assertKeepsEndpoints(t, m, 5*time.Second)
			must(t, 0, m.AwaitGuarded(ctx, tt.upstreams))
			awaitLog(t, m.EDS, "endpoints fail, but their processes are alive")
			must(t, 0, m.Kill(1))
			took, err := m.AwaitEndpointCount(ctx, tt.upstreams-1)
			if must(t, took, err) > 10*time.Second {
				t.Errorf("a process that died behind the firewall is out after %s", took)
			}
			must(t, 0, m.StartUpstream(1))
			must(t, 0, m.Reject(ctx, ""))
			must(t, 0, m.AwaitUnguarded(ctx))
			assertKeepsEndpoints(t, m, 2*time.Second)
		})
	}
}

// A firewall drops an EDS server's packets to the serving ports only: every upstream seems to hang,
// and none answers.
func TestAFirewallThatDropsTakesNoEndpointOut(t *testing.T) {
	const upstreams = 3
	m := machines(t, upstreams)
	ctx := testContext(t, 2*waitTimeout)
	must(t, 0, m.Drop(ctx))
	must(t, 0, m.AwaitGuarded(ctx, upstreams))
	assertKeepsEndpoints(t, m, 5*time.Second)
	must(t, 0, m.Reject(ctx, ""))
	must(t, 0, m.AwaitUnguarded(ctx))
}

// A firewall between one of two EDS servers and endpoints rejects what it does not let through as
// nftables and iptables do by default: over UDP, too, and with few of the ICMP messages that say so.
func TestAFirewallThatRejectsAllByDefaultTakesNoEndpointOut(t *testing.T) {
	t.Parallel()
	const upstreams = 6
	for family, ipv6 := range map[string]bool{"IPv4": false, "IPv6": true} {
		t.Run(family, func(t *testing.T) {
			m := machinesOf(t, faults.Options{IPv6: ipv6, Mixed: true, SpareHosts: 1}, upstreams)
			ctx := testContext(t, 5*waitTimeout)
			must(t, 0, m.StartServer(ctx, upstreams+1))
			for _, apart := range [][]int{{1}, {2}, {3}, {1, 2, 3, 4}, {1, 2, 3, 4, 5, 6}} {
				must(t, 0, m.Net.RejectHosts(ctx, 0, "output", apart...))
				assertKeepsEndpoints(t, m, 3*time.Second)
				must(t, 0, m.Net.RejectHosts(ctx, 0, "output"))
				must(t, 0, m.AwaitUnguarded(ctx))
				for _, host := range apart {
					must(t, 0, m.Net.RejectHosts(ctx, host, "input", 0))
				}
				assertKeepsEndpoints(t, m, 3*time.Second)
				for _, host := range apart {
					must(t, 0, m.Net.RejectHosts(ctx, host, "input"))
				}
				must(t, 0, m.AwaitUnguarded(ctx))
			}
			must(t, 0, m.Net.RejectHosts(ctx, 0, "output", 1, 2, 3, 4, 5, 6))
			must(t, 0, m.AwaitGuarded(ctx, upstreams))
			must(t, 0, m.Kill(1))
			must(t, 0, m.Kill(2))
			if took := mustFunc(m.AwaitEndpointCount(ctx, upstreams-2))(t); took > 20*time.Second {
				t.Errorf("processes that died behind the firewall are out after %s", took)
			}
		})
	}
}
