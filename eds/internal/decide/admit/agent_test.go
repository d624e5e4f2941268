package admit

import (
	"crypto/ed25519"
	"net/netip"
	"strings"
	"testing"

	"github.com/rollcall-fleet/rollcall/fleet"
)

// An agent's signature covers only the service and the address, so it stays valid when anything else changes.
func TestServiceWithASigningKeyRefusesUnsignedEndpointsFromAgents(t *testing.T) {
	public, key, _ := ed25519.GenerateKey(nil)
	owners := ownedBy("payments", public)
	watched := func(change ...func(*fleet.Member)) *fleet.Member {
		m := member(1, change...)
		m.Gossip, m.Probe.OnBehalf, m.Registered = netip.AddrPort{}, true, fleet.Registered{By: "10.0.0.7", Watched: true}
		return &m
	}
	signed := func(m *fleet.Member) {
		m.Signature = fleet.SignEndpoint("rollcall", m.Service, m.Endpoint.Addr, key)
	}
	for name, c := range map[string]struct {
		m    *fleet.Member
		want string
	}{
		"signed":                  {watched(signed), ""},
		"signed, and drains":      {watched(signed, func(m *fleet.Member) { m.Endpoint.Health, m.Revision = fleet.Draining, 9 }), ""},
		"not signed":              {watched(), "pass --service-key to the agent"},
		"signed for another port": {watched(signed, func(m *fleet.Member) { m.Endpoint.Addr = netip.MustParseAddrPort("10.0.0.7:99") }), "pass --service-key to the agent"},
	} {
		g := gateOf(Options{Owners: func() Owners { return owners }})
		if got := g.Admit([]*fleet.Member{c.m}).Members[0].Quarantine; (got == "") != (c.want == "") || !strings.Contains(got, c.want) {
			t.Errorf("%s: the reason is %q, want %q", name, got, c.want)
		}
	}
	byRequest := watched(signed)
	byRequest.Registered.Watched = false
	if g := gateOf(Options{Owners: func() Owners { return owners }}); g.Admit([]*fleet.Member{byRequest}).Members[0].Quarantine == "" {
		t.Error("an agent's signature was accepted for a registration that no agent made")
	}
}
