package api

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"testing"

	"github.com/google/uuid"

	"github.com/rollcall-fleet/rollcall/eds/internal/registry"
	"github.com/rollcall-fleet/rollcall/eds/internal/xds/ledger"
	"github.com/rollcall-fleet/rollcall/fleet"
)

// newLargeFleetAPI returns an API with the given number of endpoints in 100 services, and 1,000 Envoys that subscribe
// to ten services each. It also returns the /why path of one endpoint.
func newLargeFleetAPI(t testing.TB, endpoints int) (http.Handler, string) {
	r := newRig(t)
	members := make([]*fleet.Member, endpoints)
	for i := range members {
		m := upstream()
		m.ID, m.Service = uuid.New(), fmt.Sprint("service-", i%100)
		m.Endpoint.Addr = netip.AddrPortFrom(netip.AddrFrom4([4]byte{10, byte(i >> 16), byte(i >> 8), byte(i)}), 80)
		members[i] = m
	}
	snap, _ := registry.New(registry.Options{}).Decide(registry.Input{Now: start, Settled: true, Members: members})
	r.registry.stale = snap
	var streams []ledger.Client
	for i := range 10_000 {
		streams = append(streams, ledger.Client{Node: fmt.Sprint("edge-", i/10), Peer: fmt.Sprint("10.0.0.1:", i/10), Services: []ledger.Progress{{Name: fmt.Sprint("service-", i%100)}}})
	}
	r.opts.Clients = func() []ledger.Client { return streams }
	return New(r.opts), "/why/" + members[0].Service + "/" + members[0].Endpoint.Addr.String()
}

func mustGet(t testing.TB, h http.Handler, path string) {
	w := httptest.NewRecorder()
	if h.ServeHTTP(w, httptest.NewRequest("GET", path, nil)); w.Code != http.StatusOK {
		t.Fatalf("GET %s returns %d %s, want 200", path, w.Code, w.Body)
	}
}

func BenchmarkStatusAndWhy(b *testing.B) {
	h, why := newLargeFleetAPI(b, 10_000)
	for _, path := range []string{"/status", why} {
		b.Run(path[1:4], func(b *testing.B) {
			for b.Loop() {
				mustGet(b, h, path)
			}
		})
	}
}
