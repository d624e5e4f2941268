package ledger

import (
	"maps"
	"testing"
	"time"
)

func TestLaggingClientCountsPerServiceMatchTheListOfConnectedClients(t *testing.T) {
	l := New(100, 10)
	for i, node := range []string{"a", "b", "c"} {
		c := subscribedClient(l, node, 1)
		c.Acks.RecordSent(Response{Nonce: "2", Seq: 2, Items: []Item{{Name: "web", Version: "2"}, {Name: node, Version: "2"}}}, false)
		if i == 0 {
			c.Acks.Ack("2")
		}
	}
	want := make(map[string]int)
	for _, c := range l.Clients() {
		for _, s := range c.Services {
			if !s.BehindSince.IsZero() {
				want[s.Name]++
			}
		}
	}
	if got := l.BehindCounts(); !maps.Equal(got, want) || got["web"] != 2 || got["a"] != 0 {
		t.Errorf("BehindCounts returned %v, want %v", got, want)
	}
}

// BenchmarkBehind has 1,000 clients that have acknowledged 1,000 services.
func BenchmarkBehind(b *testing.B) {
	l := New(10_000, 1000)
	items := make([]Item, 1000)
	names := make([]string, len(items))
	for i := range items {
		names[i] = "service-" + time.Duration(i).String()
		items[i] = Item{Name: names[i], Version: "1"}
	}
	for range 1000 {
		c, _ := l.Open(TransportADS, "10.0.0.1:2", time.Now())
		c.Acks.Subscribe(names)
		c.Acks.RecordSent(Response{Nonce: "1", Seq: 1, Items: items}, true)
		c.Acks.Ack("1")
	}
	b.ReportAllocs()
	for b.Loop() {
		l.BehindCounts()
	}
}
