package dns

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/google/uuid"
	"github.com/miekg/dns"

	"github.com/rollcall-fleet/rollcall/eds/internal/registry"
	"github.com/rollcall-fleet/rollcall/eds/internal/registry/registrytest"
)

// id is that of the nth endpoint.
func id(n int) uuid.UUID { return uuid.MustParse(fmt.Sprintf("00000000-0000-4000-8000-%012d", n)) }

// serviceOf is one whose endpoints have ids from 1 on.
func serviceOf(name string, addrs ...string) registry.Service {
	s := registrytest.Service(name, addrs...)
	for i, e := range s.Endpoints {
		e.ID = id(i + 1)
	}
	return s
}

// largeService returns a service with n endpoints.
func largeService(n int) registry.Service {
	s := registrytest.LargeService(n, 1)
	for i, e := range s.Endpoints {
		e.ID = id(i + 1)
	}
	return s
}

// payments has endpoints of both families, two ports at one address, one that is out of service,
// and one that an operator listed.
func payments() registry.Service {
	s := serviceOf("payments", "10.0.0.1:80", "10.0.0.1:81", "10.0.0.2:80", "10.0.0.3:80", "[2001:db8::1]:8080")
	s.Endpoints[0].Weight, s.Endpoints[0].Locality.Zone = 50, "a"
	s.Endpoints[2].ID = uuid.Nil
	s.Endpoints[3].Served = false
	return s
}

func zoneOf(t testing.TB, snap *registry.Snapshot) *zone {
	t.Helper()
	d, err := newDomain("rollcall.internal", "a")
	if err != nil {
		t.Fatal(err)
	}
	return d.newZone(snap, &zone{})
}

func someZone(t testing.TB) *zone {
	t.Helper()
	return zoneOf(t, registrytest.Settled(serviceOf("Mixed_Case", "10.0.0.9:80"), registrytest.Service("empty"), payments(), serviceOf("v6", "[2001:db8::2]:80")))
}

// question is a query as resolvers send it.
func question(name string, kind uint16) *dns.Msg {
	return new(dns.Msg).SetQuestion(name, kind)
}

// pack returns a message in wire format.
func pack(t testing.TB, m *dns.Msg) []byte {
	t.Helper()
	b, err := m.Pack()
	if err != nil {
		t.Fatalf("pack %v: %v", m, err)
	}
	return b
}

// overTheWire returns a message as its receiver would read it.
func overTheWire(t testing.TB, m *dns.Msg) *dns.Msg {
	t.Helper()
	received := new(dns.Msg)
	if err := received.Unpack(pack(t, m)); err != nil {
		t.Fatalf("unpack %v: %v", m, err)
	}
	return received
}

// ask returns the response that a client receives, and checks that it matches the query.
func ask(t *testing.T, z *zone, q *dns.Msg, by requester) *dns.Msg {
	t.Helper()
	a := overTheWire(t, z.answer(overTheWire(t, q), by))
	if a.Id != q.Id || !a.Response || a.RecursionAvailable || a.RecursionDesired != q.RecursionDesired || len(a.Question) != 1 || a.Question[0] != q.Question[0] {
		t.Errorf("the answer is not one to the query: %v", a)
	}
	return a
}

// records are the data of records, sorted.
func records(list []dns.RR) (texts []string) {
	for _, rr := range list {
		texts = append(texts, strings.TrimPrefix(rr.String(), rr.Header().String()))
	}
	slices.Sort(texts)
	return texts
}

func TestAnswers(t *testing.T) {
	z := someZone(t)
	first, second, sixth := id(1).String()+".payments.rollcall.internal.", id(2).String()+".payments.rollcall.internal.", id(5).String()+".payments.rollcall.internal."
	for _, tt := range []struct {
		name  string
		kind  uint16
		rcode int
		want  []string // nil: none, and an SOA record in their place
	}{
		{"payments.rollcall.internal.", dns.TypeA, dns.RcodeSuccess, []string{"10.0.0.1", "10.0.0.2"}},
		{"PayMents.RollCall.interNAL.", dns.TypeA, dns.RcodeSuccess, []string{"10.0.0.1", "10.0.0.2"}},
		{"payments.rollcall.internal.", dns.TypeAAAA, dns.RcodeSuccess, []string{"2001:db8::1"}},
		{"payments.rollcall.internal.", dns.TypeTXT, dns.RcodeSuccess, nil},
		{"payments.rollcall.internal.", dns.TypeANY, dns.RcodeSuccess, []string{`"RFC8482" ""`}},
		{"_payments._tcp.rollcall.internal.", dns.TypeSRV, dns.RcodeSuccess, []string{
			"0 65500 80 0a000001.payments.rollcall.internal.", "1 1310 81 0a000001.payments.rollcall.internal.",
			"1 1310 80 0a000002.payments.rollcall.internal.", "1 1310 8080 20010db8000000000000000000000001.payments.rollcall.internal.",
		}},
		{"payments.rollcall.internal.", dns.TypeSRV, dns.RcodeSuccess, []string{
			"0 65500 80 0a000001.payments.rollcall.internal.", "1 1310 81 0a000001.payments.rollcall.internal.",
			"1 1310 80 0a000002.payments.rollcall.internal.", "1 1310 8080 20010db8000000000000000000000001.payments.rollcall.internal.",
		}},
		{"_payments._tcp.rollcall.internal.", dns.TypeA, dns.RcodeSuccess, nil},
		{first, dns.TypeA, dns.RcodeSuccess, []string{"10.0.0.1"}},
		{second, dns.TypeA, dns.RcodeSuccess, []string{"10.0.0.1"}},
		{"20010db8000000000000000000000001.payments.rollcall.internal.", dns.TypeAAAA, dns.RcodeSuccess, []string{"2001:db8::1"}},
		{"0a000003.payments.rollcall.internal.", dns.TypeA, dns.RcodeNameError, nil},
		{first, dns.TypeAAAA, dns.RcodeSuccess, nil},
		{sixth, dns.TypeAAAA, dns.RcodeSuccess, []string{"2001:db8::1"}},
		{"0a000002.payments.rollcall.internal.", dns.TypeA, dns.RcodeSuccess, []string{"10.0.0.2"}},
		{id(4).String() + ".payments.rollcall.internal.", dns.TypeA, dns.RcodeNameError, nil},
		{"mixed_case.rollcall.internal.", dns.TypeA, dns.RcodeSuccess, []string{"10.0.0.9"}},
		{"v6.rollcall.internal.", dns.TypeA, dns.RcodeSuccess, nil},
		{"empty.rollcall.internal.", dns.TypeA, dns.RcodeSuccess, nil},
		{"_empty._tcp.rollcall.internal.", dns.TypeSRV, dns.RcodeSuccess, nil},
		{"_tcp.rollcall.internal.", dns.TypeA, dns.RcodeSuccess, nil},
		{"_payments._udp.rollcall.internal.", dns.TypeSRV, dns.RcodeNameError, nil},
		{"payments._tcp.rollcall.internal.", dns.TypeSRV, dns.RcodeNameError, nil},
		{"unknown.rollcall.internal.", dns.TypeA, dns.RcodeNameError, nil},
		{"a.b.payments.rollcall.internal.", dns.TypeA, dns.RcodeNameError, nil},
		{"rollcall.internal.", dns.TypeA, dns.RcodeSuccess, nil},
		{"rollcall.internal.", dns.TypeSOA, dns.RcodeSuccess, []string{"rollcall.internal. hostmaster.rollcall.internal. 1 60 60 60 1"}},
	} {
		t.Run(fmt.Sprintf("%s %s", dns.TypeToString[tt.kind], tt.name), func(t *testing.T) {
			a := ask(t, z, question(tt.name, tt.kind), requester{})
			slices.Sort(tt.want)
			if got := records(a.Answer); a.Rcode != tt.rcode || !a.Authoritative || a.Truncated || !slices.Equal(got, tt.want) {
				t.Errorf("got %v", a)
			}
			if tt.want == nil {
				if len(a.Ns) != 1 || a.Ns[0].Header().Name != tt.name[len(tt.name)-len("rollcall.internal."):] || a.Ns[0].(*dns.SOA).Minttl != 1 {
					t.Errorf("without records the answer has no SOA record of the domain: %v", a)
				}
			}
			for _, rr := range slices.Concat(a.Answer, a.Ns, a.Extra) {
				if rr.Header().Ttl != 1 {
					t.Errorf("%v may be kept for more than a second", rr)
				}
			}
		})
	}
}

func TestTargetStillResolvesAfterARestartInPlace(t *testing.T) {
	before, after := serviceOf("web", "10.0.0.1:80"), serviceOf("web", "10.0.0.1:80")
	after.Endpoints[0].ID = id(2)
	srv := ask(t, zoneOf(t, registrytest.Settled(before)), question("_web._tcp.rollcall.internal.", dns.TypeSRV), requester{})
	target := srv.Answer[0].(*dns.SRV).Target
	a := ask(t, zoneOf(t, registrytest.Settled(after)), question(target, dns.TypeA), requester{})
	if !slices.Equal(records(a.Answer), []string{"10.0.0.1"}) {
		t.Errorf("got %v", a)
	}
}

func TestAddressesOfTargetsComeWithServiceRecords(t *testing.T) {
	a := ask(t, someZone(t), question("_payments._tcp.rollcall.internal.", dns.TypeSRV), requester{})
	if want := []string{"10.0.0.1", "10.0.0.1", "10.0.0.2", "2001:db8::1"}; !slices.Equal(records(a.Extra), want) {
		t.Fatalf("got %v, want %v", a.Extra, want)
	}
	for i, rr := range a.Extra {
		if target := a.Answer[i].(*dns.SRV).Target; rr.Header().Name != target {
			t.Errorf("%v is not that of %s", rr, target)
		}
	}
}

func TestOtherQueriesAreRefused(t *testing.T) {
	chaos := question("payments.rollcall.internal.", dns.TypeTXT)
	chaos.Question[0].Qclass = dns.ClassCHAOS
	update := question("rollcall.internal.", dns.TypeSOA)
	update.Opcode = dns.OpcodeUpdate
	for _, tt := range []struct {
		q     *dns.Msg
		rcode int
	}{
		{question("example.org.", dns.TypeA), dns.RcodeRefused},
		{question("internal.", dns.TypeA), dns.RcodeRefused},
		{question(".", dns.TypeNS), dns.RcodeRefused},
		{question("xrollcall.internal.", dns.TypeA), dns.RcodeRefused},
		{question("x\\008rollcall.internal.", dns.TypeA), dns.RcodeRefused}, // a label that ends like the domain
		{question("rollcall.internal.", dns.TypeAXFR), dns.RcodeRefused},
		{chaos, dns.RcodeRefused},
	} {
		if a := ask(t, someZone(t), tt.q, requester{}); a.Rcode != tt.rcode || len(a.Answer)+len(a.Ns) > 0 {
			t.Errorf("%v was answered with %v", tt.q, a)
		}
	}
	if a := someZone(t).answer(update, requester{}); a.Rcode != dns.RcodeNotImplemented {
		t.Errorf("an update was answered with %v", a)
	}
}

func TestNothingIsKnownUntilGossipHasSettled(t *testing.T) {
	z := zoneOf(t, registrytest.Unsettled(payments()))
	for _, name := range []string{"payments.rollcall.internal.", "unknown.rollcall.internal.", "rollcall.internal."} {
		if a := ask(t, z, question(name, dns.TypeA), requester{}); a.Rcode != dns.RcodeServerFailure || len(a.Answer)+len(a.Ns) > 0 {
			t.Errorf("%s was answered with %v", name, a)
		}
	}
}

// A resolver that keeps the order sends the same share to each.
func TestAddressesRotate(t *testing.T) {
	z, seen := zoneOf(t, registrytest.Settled(largeService(20))), make(map[string]int)
	for turn := range 20 {
		a := ask(t, z, question("crowd.rollcall.internal.", dns.TypeA), requester{rotation: turn})
		if len(a.Answer) != 20 || a.Truncated {
			t.Fatalf("%d addresses, truncated %t", len(a.Answer), a.Truncated)
		}
		seen[records(a.Answer[:1])[0]]++
	}
	if len(seen) != 20 {
		t.Errorf("of 20 addresses only %d came first", len(seen))
	}
}

func TestAnswersFitTheirTransport(t *testing.T) {
	z := zoneOf(t, registrytest.Settled(largeService(1000)))
	for _, tt := range []struct {
		edns  uint16 // 0: without
		tcp   bool
		most  int
		short bool
	}{
		{0, false, 512, true}, {100, false, 512, true}, {600, false, 600, true}, {4096, false, 1232, true}, {0, true, 65535, false}, {1232, true, 65535, false},
	} {
		q := question("_crowd._tcp.rollcall.internal.", dns.TypeSRV)
		if tt.edns > 0 {
			q.SetEdns0(tt.edns, true)
		}
		size := len(pack(t, z.answer(q, requester{tcp: tt.tcp, rotation: 7})))
		a := ask(t, z, q, requester{tcp: tt.tcp, rotation: 7})
		if size > tt.most || size < tt.most*4/5 || a.Truncated != tt.short || len(a.Extra) == 0 {
			t.Errorf("%+v: %d bytes, truncated %t", tt, size, a.Truncated)
		}
		if opt := a.IsEdns0(); (opt != nil) != (tt.edns > 0) || (opt != nil && (!opt.Do() || opt.UDPSize() != 1232)) {
			t.Errorf("%+v: EDNS is %v", tt, opt)
		}
	}
}

func TestUnknownVersionOfEDNS(t *testing.T) {
	q := question("payments.rollcall.internal.", dns.TypeA)
	q.SetEdns0(1232, false).IsEdns0().SetVersion(1)
	if a := ask(t, someZone(t), q, requester{}); a.Rcode != dns.RcodeBadVers || len(a.Answer) > 0 {
		t.Errorf("got %v", a)
	}
}

func TestUnchangedServicesAreBuiltOnce(t *testing.T) {
	web, other := payments(), serviceOf("other", "10.0.0.1:80")
	before, after := registrytest.Settled(other, web), registrytest.Settled(serviceOf("other", "10.0.0.2:80"), web)
	after.Services[1] = before.Services[1]
	last := zoneOf(t, before)
	next := last.newZone(after, last)
	if next.services["payments"] != last.services["payments"] {
		t.Error("a service that is the same was built again")
	}
	if next.services["other"] == last.services["other"] {
		t.Error("a service that changed was not built again")
	}
}

// The sizes of records are computed without packing them, so this compares them with the real size for many shapes.
func TestResponsesNeverExceedTheirLimit(t *testing.T) {
	for _, endpoints := range []int{1, 5, 14, 15, 22, 23, 200, 205, 210, 310, 315, 320, 700, 818, 1259, 2000} {
		z := zoneOf(t, registrytest.Settled(largeService(endpoints)))
		for name, kind := range map[string]uint16{"CrOwd.rollcall.INternal.": dns.TypeA, "_crowD._TCP.Rollcall.internal.": dns.TypeSRV} {
			if size := len(pack(t, z.answer(question(name, kind), requester{tcp: true}))); size > maxTCPSize {
				t.Errorf("%s with %d endpoints has %d bytes over TCP", name, endpoints, size)
			}
			for limit := uint16(512); limit <= maxUDPSize; limit++ {
				if size := len(pack(t, z.answer(question(name, kind).SetEdns0(limit, false), requester{}))); size > int(limit) {
					t.Fatalf("%s with %d endpoints has %d bytes, want at most %d", name, endpoints, size, limit)
				}
			}
		}
	}
}
