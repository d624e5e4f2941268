package dns

import (
	"slices"
	"strings"
	"testing"

	"github.com/miekg/dns"

	"github.com/rollcall-fleet/rollcall/eds/internal/registry/registrytest"
)

// Any machine that reaches the port may send anything.
func FuzzAnswer(f *testing.F) {
	for _, name := range []string{"payments.rollcall.internal.", "_payments._tcp.rollcall.internal.", "rollcall.internal.", "example.org.", "."} {
		for _, kind := range []uint16{dns.TypeA, dns.TypeSRV, dns.TypeANY, dns.TypeSOA} {
			msg, _ := question(name, kind).SetEdns0(1232, true).Pack()
			f.Add(msg, kind == dns.TypeA, 3)
		}
	}
	z := someZone(f)
	f.Fuzz(func(t *testing.T, msg []byte, tcp bool, turn int) {
		query := new(dns.Msg)
		if query.Unpack(msg) != nil || len(query.Question) > 1 {
			return // The library's server rejects these messages itself.
		}
		response := z.answer(query, requester{tcp: tcp, rotation: turn & 0x7fffffff, ringPosition: uint64(turn)})
		got := overTheWire(t, response)
		if got.Id != query.Id || !got.Response || (len(pack(t, response)) > maxUDPSize && !tcp) {
			t.Errorf("%v is not a valid response to %x", got, msg)
		}
		if !slices.Equal(got.Question, query.Question) {
			t.Errorf("the question %v became %v", query.Question, got.Question)
		}
		if short := overTheWire(t, truncatedAnswer(query)); len(short.Answer)+len(short.Ns)+len(short.Extra) > 0 {
			t.Errorf("the response to a rate-limited query has records: %v", short)
		}
	})
}

// Any member can bring a service with a name of its choice.
func FuzzServiceName(f *testing.F) {
	for _, name := range []string{"payments", "My_Service", "a.b", "-", "_tcp", `a\.b`, "zürich", strings.Repeat("x", 63)} {
		f.Add(name)
	}
	f.Fuzz(func(t *testing.T, name string) {
		z := zoneOf(t, registrytest.Settled(serviceOf(name, "10.0.0.1:80")))
		if len(z.Unnamed) > 0 {
			return
		}
		for kind, asked := range map[uint16]string{dns.TypeA: name, dns.TypeSRV: "_" + name + "._tcp"} {
			if a := ask(t, z, question(asked+".rollcall.internal.", kind), requester{}); len(a.Answer) != 1 {
				t.Errorf("%q is answered with %v", asked, a)
			}
		}
	})
}
