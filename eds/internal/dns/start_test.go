package dns

import (
	"net/netip"
	"testing"
	"testing/synctest"
	"time"

	"github.com/miekg/dns"

	"github.com/rollcall-fleet/rollcall/eds/internal/registry/registrytest"
)

func TestNewServerGivesNoNegativeAnswerUntilMembersCouldHaveFoundIt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, _ := newServer(t, Options{Started: time.Now()})
		s.rebuildZone(registrytest.Settled(registrytest.Service("empty"), serviceOf("web", "10.0.0.1:80")))
		tests := []struct {
			name         string
			kind         uint16
			early, later int
		}{
			{"unknown.", dns.TypeA, dns.RcodeServerFailure, dns.RcodeNameError},
			{"_unknown._tcp.", dns.TypeSRV, dns.RcodeServerFailure, dns.RcodeNameError},
			{"empty.", dns.TypeA, dns.RcodeServerFailure, dns.RcodeSuccess},
			{"web.", dns.TypeA, dns.RcodeSuccess, dns.RcodeSuccess},
			{"_web._tcp.", dns.TypeSRV, dns.RcodeSuccess, dns.RcodeSuccess},
			// Resolvers send these queries too while they look up a service that has only IPv4 endpoints.
			{"web.", dns.TypeAAAA, dns.RcodeSuccess, dns.RcodeSuccess},
			{"_tcp.", dns.TypeA, dns.RcodeSuccess, dns.RcodeSuccess},
			{"", dns.TypeSOA, dns.RcodeSuccess, dns.RcodeSuccess},
		}
		check := func(name string, kind uint16, want int) {
			t.Helper()
			got := s.answer(question(name+"rollcall.internal.", kind), netip.IPv6Loopback(), false)
			if got.Rcode != want {
				t.Errorf("after %s, want %s, got:\n%v", time.Since(s.Started), dns.RcodeToString[want], got)
			}
		}
		time.Sleep(negativeAnswerDelay - time.Millisecond)
		for _, tt := range tests {
			check(tt.name, tt.kind, tt.early)
		}
		time.Sleep(time.Millisecond)
		for _, tt := range tests {
			check(tt.name, tt.kind, tt.later)
		}
	})
}
