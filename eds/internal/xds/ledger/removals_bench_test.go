package ledger

import (
	"fmt"
	"net/netip"
	"testing"
	"time"
)

// A state-of-the-world client acknowledges all of its services with each ACK.
func BenchmarkAcknowledgementWhileEndpointsAreRemoved(b *testing.B) {
	for _, removed := range []int{0, maxMeasurements} {
		b.Run(fmt.Sprint(removed), func(b *testing.B) {
			l := New(100, 1000)
			c, _ := l.Open(TransportADS, "10.0.0.1:2", time.Now())
			items := make([]Item, 1000)
			names := make([]string, len(items))
			for i := range items {
				items[i] = Item{Name: fmt.Sprintf("service-%04d", i), Version: "1"}
				names[i] = items[i].Name
			}
			c.Acks.Subscribe(names)
			seq := uint64(1)
			push := func() {
				c.Acks.RecordSent(Response{Nonce: "n", Seq: seq, Items: items}, true)
				c.Acks.Ack("n")
				seq++
			}
			push()
			addr := netip.MustParseAddrPort("10.0.0.7:80")
			for i := range removed {
				l.RecordPush(uint64(2*i+1), []Publication{{Service: names[i], Changes: []Change{{Addr: addr, InService: true}}}})
				l.RecordPush(1<<40, []Publication{{Service: names[i], Changes: []Change{{Addr: addr}}}})
			}
			for b.Loop() {
				push()
			}
		})
	}
}
