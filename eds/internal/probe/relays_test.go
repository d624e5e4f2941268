package probe

import (
	"net/netip"
	"testing"
	"time"

	"github.com/google/uuid"

	"github.com/rollcall-fleet/rollcall/fleet"
)

// A relay is a member that challenges another member on behalf of this server. It must be healthy, and must not share
// an IP address with this server, the challenged member or another relay.
func TestIndirectProbesAreRelayedByHealthyPeersAtDistinctAddresses(t *testing.T) {
	evidence := make(map[Key]Evidence)
	var members []*fleet.Member
	add := func(host byte, role fleet.Role, change func(*fleet.Member), e Evidence) {
		addr := netip.AddrFrom4([4]byte{10, 0, 0, host})
		m := &fleet.Member{ID: uuid.New(), Role: role, Liveness: fleet.Alive, Gossip: netip.AddrPortFrom(addr, 7946)}
		m.Endpoint.Addr = netip.AddrPortFrom(addr, 8080)
		if change != nil {
			change(m)
		}
		members = append(members, m)
		evidence[KeyOf(m)] = e
	}
	good := Evidence{Verdict: Good, Probed: true}
	add(1, fleet.RoleEDS, nil, Evidence{}) // This is the server itself.
	add(2, fleet.RoleUpstream, nil, good)  // This upstream shares the challenged member's address.
	add(1, fleet.RoleUpstream, nil, good)  // This upstream shares the server's address.
	add(3, fleet.RoleUpstream, nil, Evidence{Verdict: Good, Probed: true, TimedOut: true})
	add(4, fleet.RoleUpstream, nil, Evidence{Verdict: Contradicted, Probed: true})
	add(5, fleet.RoleUpstream, func(m *fleet.Member) { m.Liveness = fleet.Dead }, good)
	add(6, fleet.RoleUpstream, func(m *fleet.Member) { m.Quarantine = "bad" }, good)
	r := NewRelays(netip.AddrFrom4([4]byte{10, 0, 0, 1}), func() []*fleet.Member { return members }, nil)
	currentEvidence := func(k Key) Evidence { return evidence[k] }
	about := netip.AddrFrom4([4]byte{10, 0, 0, 2})
	if got := r.choose(about, currentEvidence); len(got) != 0 {
		t.Errorf("the relays are %v, want none", got)
	}
	add(7, fleet.RoleEDS, nil, Evidence{})
	for range 3 {
		add(8, fleet.RoleUpstream, nil, good)
	}
	r.refreshedAt = time.Time{}
	if got := r.choose(about, currentEvidence); len(got) != 2 || got[0].Role != fleet.RoleEDS {
		t.Errorf("the relays are %v, want the other EDS server and one upstream at another address", got)
	}
	for host := range byte(10) {
		add(20+host, fleet.RoleUpstream, nil, good)
		add(40+host, fleet.RoleEDS, nil, Evidence{})
	}
	r.refreshedAt = time.Time{}
	seen := make(map[netip.Addr]bool)
	for range 20 {
		got := r.choose(about, currentEvidence)
		addrs := make(map[netip.Addr]bool)
		servers := 0
		for _, m := range got {
			addrs[m.Gossip.Addr()], seen[m.Gossip.Addr()] = true, true
			if m.Role == fleet.RoleEDS {
				servers++
			}
		}
		if len(addrs) != maxRelays || servers != maxEDSRelays {
			t.Errorf("the relays are %v with %d EDS servers, want maxRelays addresses and maxEDSRelays servers", got, servers)
		}
	}
	if len(seen) < 8 {
		t.Errorf("only %d different relays were chosen, want at least 8", len(seen))
	}
}
