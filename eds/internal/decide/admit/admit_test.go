package admit

import (
	"crypto/ed25519"
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/google/uuid"

	"github.com/rollcall-fleet/rollcall/eds/internal/decide/challenger"
	"github.com/rollcall-fleet/rollcall/fleet"
)

// fakeOwners holds the public keys of each service.
type fakeOwners struct {
	of map[string][]ed25519.PublicKey
}

func ownedBy(service string, keys ...ed25519.PublicKey) *fakeOwners {
	return &fakeOwners{map[string][]ed25519.PublicKey{service: keys}}
}

func (o *fakeOwners) KeysFor(service string) ([]ed25519.PublicKey, bool) {
	keys := o.of[service]
	return keys, len(keys) > 0
}

func member(n byte, change ...func(*fleet.Member)) fleet.Member {
	m := fleet.Member{
		ID: uuid.UUID{n}, Role: fleet.RoleUpstream, Version: fleet.FormatVersion, Started: time.UnixMilli(1_700_000_000_000), Revision: 1, Service: "payments",
		Endpoint: fleet.Endpoint{Addr: netip.MustParseAddrPort("10.0.0.7:8080"), Weight: 1, Health: fleet.Healthy},
		Probe:    fleet.Probe{Kind: fleet.ProbeTCP},
		Gossip:   netip.MustParseAddrPort("10.0.0.7:7946"), Liveness: fleet.Alive,
	}
	for _, f := range change {
		f(&m)
	}
	return m
}

func at(gossip, endpoint string) func(*fleet.Member) {
	return func(m *fleet.Member) {
		m.Gossip, m.Endpoint.Addr = netip.MustParseAddrPort(gossip), netip.MustParseAddrPort(endpoint)
	}
}

// fixedProofs reports the same challenge state for every member.
type fixedProofs struct {
	state    challenger.State
	revision uint64
}

func (p *fixedProofs) State(*fleet.Member) challenger.State { return p.state }
func (p *fixedProofs) Revision() uint64                     { return p.revision }

func gateOf(opts Options) *gate {
	if opts.Proofs == nil {
		opts.Proofs = &fixedProofs{state: challenger.Proven}
	}
	if opts.Owners == nil {
		none := &fakeOwners{}
		opts.Owners = func() Owners { return none }
	}
	opts.Fleet = "rollcall"
	return newGate(opts)
}

func TestMemberMayRegisterOnlyItsOwnOrAnAllowedAddress(t *testing.T) {
	allow := []netip.Prefix{netip.MustParsePrefix("10.0.9.0/24")}
	for _, c := range []struct {
		name             string
		gossip, endpoint string
		state            challenger.State
		allow            []netip.Prefix
		want             string
		cause            Cause
	}{
		{"own address", "10.0.0.7:7946", "10.0.0.7:8080", challenger.Proven, nil, "", ""},
		{"a database's address", "10.0.0.7:7946", "10.0.9.9:5432", challenger.Proven, nil, "--allow-address 10.0.9.9/32", Address},
		{"foreign address in the allowed range", "10.0.0.7:7946", "10.0.9.9:5432", challenger.Unchallenged, allow, "", ""},
		{"foreign address outside the allowed range", "10.0.0.7:7946", "10.0.8.9:5432", challenger.Proven, allow, "--allow-address 10.0.8.9/32", Address},
		{"own address, challenge unanswered", "10.0.9.9:7946", "10.0.9.9:5432", challenger.Unanswered, nil, "has not answered this server at its gossip address 10.0.9.9:7946", Unproven},
		{"not challenged yet", "10.0.0.7:7946", "10.0.0.7:8080", challenger.Unchallenged, nil, "has not answered", Unproven},
		{"on loopback", "127.0.0.1:7946", "127.0.0.5:8080", challenger.Proven, nil, "", ""},
		{"loopback member with a remote endpoint", "127.0.0.1:7946", "10.0.9.9:5432", challenger.Proven, allow, "a loopback address", Address},
		{"remote member with a loopback endpoint", "10.0.0.7:7946", "127.0.0.1:5432", challenger.Proven, nil, "--allow-address 127.0.0.1/32", Address},
	} {
		g := gateOf(Options{Allow: c.allow, Proofs: &fixedProofs{state: c.state}})
		r := g.Admit([]*fleet.Member{new(member(1, at(c.gossip, c.endpoint)))})
		if got := r.Members[0].Quarantine; (got == "") != (c.want == "") || !strings.Contains(got, c.want) {
			t.Errorf("%s: the reason is %q, want %q", c.name, got, c.want)
		}
		if got := r.Members[0].IsUnanswered; got != (c.cause == Unproven) {
			t.Errorf("%s: IsUnanswered is %t", c.name, got)
		}
		if c.cause != "" && r.Refused[c.cause] != 1 {
			t.Errorf("%s: the refusal counts are %v, want 1 for the cause", c.name, r.Refused)
		}
		if reported := len(r.NewRefusals) == 1; reported != (c.cause != "" && c.state != challenger.Unchallenged) {
			t.Errorf("%s: the new refusals are %v", c.name, r.NewRefusals)
		}
		if pending := r.Pending == 1; pending != (c.cause == Unproven) {
			t.Errorf("%s: %d members are pending", c.name, r.Pending)
		}
	}
}

// A member that is locked out by a key rotation is dead in gossip, but may still pass its probes.
func TestDeadMemberIsRefusedOnceItsAddressVerificationExpires(t *testing.T) {
	allow := []netip.Prefix{netip.MustParsePrefix("10.0.9.0/24")}
	for _, c := range []struct {
		state    challenger.State
		liveness fleet.Liveness
		refused  bool
	}{
		{challenger.Proven, fleet.Dead, false},
		{challenger.Stale, fleet.Alive, false}, {challenger.Stale, fleet.Dead, false}, // It has not missed enough challenges yet.
		{challenger.Lapsed, fleet.Alive, false}, {challenger.Lapsed, fleet.Dead, true},
	} {
		for _, endpoint := range []string{"10.0.0.7:8080", "10.0.9.9:8080"} {
			m := member(1, at("10.0.0.7:7946", endpoint))
			m.Liveness = c.liveness
			r := gateOf(Options{Allow: allow, Proofs: &fixedProofs{state: c.state}}).Admit([]*fleet.Member{&m})
			if refused := r.Refused[Unproven] == 1; refused != c.refused {
				t.Errorf("state %d, %s, endpoint %s: refused is %t", c.state, c.liveness, endpoint, refused)
			}
			if len(r.ToProve) != 1 {
				t.Errorf("state %d, endpoint %s: it is not challenged", c.state, endpoint)
			}
		}
	}
}

func TestServiceWithAKeyAdmitsOnlyMembersWithAValidSignature(t *testing.T) {
	pub, key, _ := ed25519.GenerateKey(nil)
	next, nextKey, _ := ed25519.GenerateKey(nil)
	_, unknownKey, _ := ed25519.GenerateKey(nil)
	known := ownedBy("payments", pub, next)
	sign := func(m fleet.Member, key ed25519.PrivateKey) fleet.Member {
		signed, err := fleet.Sign("rollcall", m, key)
		if err != nil {
			t.Fatal(err)
		}
		return signed
	}
	good := sign(member(1), key)
	stolen := good
	stolen.ID = uuid.UUID{9}
	changed := good
	changed.Endpoint.Weight = 1000
	routed := good
	routed.Routes = []fleet.Route{{Host: "shop.example.org", Prefix: "/"}}
	withHTTP2 := good
	withHTTP2.Protocol = fleet.ProtocolH2
	g := gateOf(Options{Owners: func() Owners { return known }})
	for _, c := range []struct {
		name string
		m    fleet.Member
		want string
	}{
		{"signed", good, ""},
		{"changed after it was signed", changed, "matches none of its 2 keys"},
		{"signed again", good, ""},
		{"claims a route after it was signed", routed, "matches none of its 2 keys"},
		{"signed once more", good, ""},
		{"speaks HTTP/2 after it was signed", withHTTP2, "matches none of its 2 keys"},
		{"signed with the next key", sign(member(2), nextKey), ""},
		{"not signed", member(3), "--service-key"},
		{"signed with an unknown key", sign(member(4), unknownKey), "matches none of its 2 keys"},
		{"another member's signature", stolen, "matches none of its 2 keys"},
		{"another service, without a key", member(5, func(m *fleet.Member) { m.Service = "users" }), ""},
	} {
		r := g.Admit([]*fleet.Member{new(c.m)})
		if got := r.Members[0].Quarantine; (got == "") != (c.want == "") || !strings.Contains(got, c.want) {
			t.Errorf("%s: the reason is %q, want %q", c.name, got, c.want)
		}
	}
	known = ownedBy("payments", next) // The old key is removed.
	if r := g.Admit([]*fleet.Member{new(good)}); r.Refused[Signature] != 1 {
		t.Error("a member was admitted with a removed key")
	}
}

func TestServiceAndEndpointLimitsRefuseOnlyNewMembers(t *testing.T) {
	g := gateOf(Options{MaxServices: 2, MaxEndpoints: 2})
	of := func(n byte, service string) fleet.Member {
		return member(n, func(m *fleet.Member) { m.Service = service })
	}
	r := g.Admit([]*fleet.Member{new(of(5, "a")), new(of(6, "b")), new(of(7, "b"))})
	if len(r.Refused) != 0 {
		t.Fatalf("the refusal counts are %v, want none", r.Refused)
	}
	flood := []*fleet.Member{new(of(1, "b")), new(of(2, "c")), new(of(5, "a")), new(of(6, "b")), new(of(7, "b")), new(of(8, "a")), new(of(9, "a"))}
	r = g.Admit(flood)
	if r.Refused[Services] != 1 || r.Refused[Endpoints] != 2 {
		t.Errorf("the refusal counts are %v, want 1 for the service limit and 2 for the endpoint limit", r.Refused)
	}
	for i, refused := range []bool{true, true, false, false, false, false, true} {
		if got := r.Members[i].Quarantine; (got != "") != refused {
			t.Errorf("member %d is refused for %q", i, got)
		}
	}
	if len(r.NewRefusals) != 3 {
		t.Errorf("the new refusals are %v, want 3", r.NewRefusals)
	}
	again := []*fleet.Member{new(of(1, "b")), new(of(6, "b")), new(of(7, "b"))}
	again[1].Liveness = fleet.Dead
	r = g.Admit(again)
	if len(r.Refused) != 0 {
		t.Errorf("the refusal counts are %v, want none, because a dead member frees its slot", r.Refused)
	}
}

func TestRepeatedlyRefusedMemberIsReportedOnlyOnce(t *testing.T) {
	g := gateOf(Options{})
	for i := range 3 {
		r := g.Admit([]*fleet.Member{new(member(1, at("10.0.0.7:7946", "10.0.9.9:5432")))})
		if want := i == 0; (len(r.NewRefusals) == 1) != want {
			t.Errorf("pass %d: the new refusals are %v, want one in the first pass only", i, r.NewRefusals)
		}
	}
}

func TestMembersOfAServiceWithAReservedNameAreRefused(t *testing.T) {
	named := func(service string) *fleet.Member {
		return new(member(1, func(m *fleet.Member) { m.Service = service }))
	}
	for service, refused := range map[string]bool{"otel": true, "payments": false, "Otel": false} {
		r := gateOf(Options{Reserved: []string{"rollcall", "otel"}}).Admit([]*fleet.Member{named(service)})
		if got := r.Members[0].Quarantine; strings.Contains(got, "reserved by --reserved-names") != refused || (r.Refused[Reserved] == 1) != refused {
			t.Errorf("%s: the reason is %q, and the refusal counts are %v", service, got, r.Refused)
		}
	}
}

// EDS servers replicate registrations, and any member can pose as an EDS server unless the servers sign.
// The registration is therefore also refused if the servers do not sign.
func TestRegisteringInAServiceWithASigningKeyNeedsExplicitPermission(t *testing.T) {
	public, _, _ := ed25519.GenerateKey(nil)
	owners := ownedBy("payments", public)
	for _, c := range []struct {
		by          fleet.Registered
		serversSign bool
		service     string
		cause       Cause
	}{
		{fleet.Registered{By: "alice", Named: true}, true, "payments", ""},
		{fleet.Registered{By: "alice", Named: true}, false, "payments", Signature},
		{fleet.Registered{By: "alice"}, true, "payments", Signature},
		{fleet.Registered{By: "alice"}, false, "shop", ""},
	} {
		m := member(1, func(m *fleet.Member) { m.Registered, m.Gossip, m.Service = c.by, netip.AddrPort{}, c.service })
		r := gateOf(Options{ServersSign: c.serversSign, Owners: func() Owners { return owners }}).Admit([]*fleet.Member{&m})
		if r.Refused[Signature] > 0 != (c.cause == Signature) || len(r.ToProve) > 0 {
			t.Errorf("%+v: the refusal counts are %v, and %d members are to be challenged", c, r.Refused, len(r.ToProve))
		}
	}
}
