package dns

import (
	"bytes"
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
		answer := z.answer(nil, msg, requester{tcp: tcp, rotation: turn & 0x7fffffff, ringPosition: uint64(turn)})
		if answer == nil {
			return
		}
		var got, asked dns.Msg
		if err := got.Unpack(answer); err != nil {
			t.Fatalf("the answer %x cannot be read: %v", answer, err)
		}
		if !bytes.Equal(idOf(answer), idOf(msg)) || !got.Response || len(answer) > maxUDPSize && !tcp {
			t.Errorf("%x is no answer to %x", answer, msg)
		}
		if len(got.Question) > 0 && (asked.Unpack(msg) == nil && got.Question[0] != asked.Question[0]) {
			t.Errorf("the question %v became %v", asked.Question, got.Question)
		}
		if s := truncatedAnswer(nil, msg); len(s) == 0 || len(s) > len(msg) {
			t.Errorf("a short answer has %d bytes, the query %d", len(s), len(msg))
		}
	})
}

// idOf is the id of a message.
func idOf(msg []byte) []byte { return msg[:2] }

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
