package ledger

import (
	"fmt"
	"net/netip"
	"testing"
	"time"
)

// BenchmarkStandings measures ServiceAcks for a service with 10,000 endpoints and 1,000 clients.
func BenchmarkStandings(b *testing.B) {
	l := New(2000, 10)
	var changes []Change
	for i := range 10_000 {
		changes = append(changes, Change{Addr: netip.AddrPortFrom(netip.AddrFrom4([4]byte{10, 0, byte(i >> 8), byte(i)}), 80), InService: true})
	}
	l.RecordPush(1, []Publication{{Service: "web", Changes: changes}})
	for i := range 1000 {
		c, ok := l.Open(TransportADS, fmt.Sprintf("10.0.%d.1:%d", i%200, i+1), time.Now())
		if !ok {
			b.Fatal("the ledger has no room for another client")
		}
		c.Acks.Subscribe([]string{"web"})
		acknowledge(c, 1)
	}
	for b.Loop() {
		l.ServiceAcks("web")
	}
}
