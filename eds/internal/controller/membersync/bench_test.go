package membersync

import (
	"context"
	"log/slog"
	"net/netip"
	"testing"
	"time"

	"github.com/google/uuid"

	"github.com/rollcall-fleet/rollcall/eds/internal/registry"
	"github.com/rollcall-fleet/rollcall/eds/internal/xds/ledger"
	"github.com/rollcall-fleet/rollcall/fleet"
)

// largeSnapshot is a settled fleet with n endpoints in service.
func largeSnapshot(n int) *registry.Snapshot {
	snap, web := &registry.Snapshot{Knowledge: registry.Conditions{Settled: true}.Knowledge()}, registry.Service{Name: "web"}
	for i := range n {
		m := &fleet.Member{ID: uuid.New(), Role: fleet.RoleUpstream, Service: web.Name, Revision: 1, Liveness: fleet.Alive}
		m.Endpoint = fleet.Endpoint{Addr: netip.AddrPortFrom(netip.AddrFrom4([4]byte{10, 0, byte(i >> 8), byte(i)}), 80), Weight: 1, Health: fleet.Healthy}
		snap.Members = append(snap.Members, m)
		web.Endpoints = append(web.Endpoints, &registry.Endpoint{Endpoint: m.Endpoint, ID: m.ID, State: registry.StateHealthy, Served: true})
	}
	fleet.SortMembers(snap.Members)
	snap.Services = []*registry.Service{new(web)}
	return snap
}

// BenchmarkAcknowledgement is what follows an acknowledgement when all 10,000 members have their
// receipts.
func BenchmarkAcknowledgement(b *testing.B) {
	l, snap := ledger.New(10, 10), largeSnapshot(10_000)
	r := NewReceipts(l.ServiceAcks, nil, func(*fleet.Member, fleet.Receipt) error { return nil }, nothingInFlight, noGaps, func(string, time.Duration) {}, slog.New(slog.DiscardHandler))
	r.processAll(context.Background(), snap, time.Now())
	for _, c := range r.states {
		c.done = true
	}
	for b.Loop() {
		r.processWaiting(context.Background(), snap, time.Now())
	}
}
