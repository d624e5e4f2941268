package resources

import (
	"fmt"
	"log/slog"
	"testing"
	"time"

	"github.com/rollcall-fleet/rollcall/eds/internal/registry"
	"github.com/rollcall-fleet/rollcall/eds/internal/registry/registrytest"
	"github.com/rollcall-fleet/rollcall/eds/internal/xds/ledger"
)

// BenchmarkAcknowledgementOfManyThatLeave measures an ACK from a client with 1,000 services that each lose an endpoint,
// as they do when a zone fails.
func BenchmarkAcknowledgementOfManyThatLeave(b *testing.B) {
	logger := slog.New(slog.DiscardHandler)
	l := ledger.New(10, 1000)
	p := NewPublisher(PublisherOptions{Logger: logger, Cache: NewCache(until(0), logger), Ledger: l, DepartureTimeout: time.Hour})
	defer p.Close()
	items := make([]ledger.Item, 1000)
	names := make([]string, len(items))
	before, after := &registry.Snapshot{Knowledge: registry.Conditions{Settled: true}.Knowledge()}, &registry.Snapshot{Knowledge: registry.Conditions{Settled: true}.Knowledge()}
	for i := range items {
		names[i] = fmt.Sprintf("service-%04d", i)
		items[i].Name = names[i]
		before.Services = append(before.Services, new(registrytest.Service(names[i], "10.0.0.1:80", "10.0.0.2:80")))
		after.Services = append(after.Services, new(registrytest.Service(names[i], "10.0.0.1:80")))
	}
	c, _ := l.Open(ledger.TransportADS, "10.0.0.1:2", time.Now())
	c.Acks.Subscribe(names) // This subscriber keeps the leaving endpoints from being removed.
	p.Update(before)
	p.Update(after)
	w := NewWatcher(&c.Acks)
	for b.Loop() {
		p.PendingRemovals(w, items)
	}
}
