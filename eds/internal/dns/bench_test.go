package dns

import (
	"log/slog"
	"net/netip"
	"testing"
	"time"

	"github.com/miekg/dns"

	"github.com/rollcall-fleet/rollcall/eds/internal/registry/registrytest"
)

func BenchmarkAnswer(b *testing.B) {
	s, err := New(Options{Domain: "rollcall", Rate: 1 << 30, Logger: slog.New(slog.DiscardHandler)})
	if err != nil {
		b.Fatal(err)
	}
	s.rebuildZone(registrytest.Settled(largeService(1000)))
	for name, kind := range map[string]uint16{"crowd.rollcall.": dns.TypeA, "_crowd._tcp.rollcall.": dns.TypeSRV} {
		b.Run(dns.TypeToString[kind], func(b *testing.B) {
			query, client := question(name, kind).SetEdns0(1232, false), netip.MustParseAddr("10.0.0.1")
			b.ReportAllocs()
			for b.Loop() {
				pack(b, s.answerUDP(query, client, time.Time{}))
			}
		})
	}
}

// One endpoint of a large service changes.
func BenchmarkFollow(b *testing.B) {
	s, err := New(Options{Domain: "rollcall", Logger: slog.New(slog.DiscardHandler)})
	if err != nil {
		b.Fatal(err)
	}
	for b.Loop() {
		b.StopTimer()
		snap := registrytest.Settled(largeService(10_000))
		b.StartTimer()
		s.rebuildZone(snap)
	}
}
