package dns

import (
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/miekg/dns"

	"github.com/rollcall-fleet/rollcall/eds/internal/registry"
	"github.com/rollcall-fleet/rollcall/eds/internal/registry/registrytest"
)

func TestAnswerHasAllThatFit(t *testing.T) {
	for _, tt := range []struct {
		name      string
		kind      uint16
		endpoints int
		edns      uint16 // 0: without
		tcp       bool
		want      int
		truncated bool
	}{
		{"crowd.rollcall.internal.", dns.TypeA, 29, 0, false, 29, false},
		{"crowd.rollcall.internal.", dns.TypeA, 40, 0, false, 29, true},
		{"crowd.rollcall.internal.", dns.TypeA, 73, 1232, false, 73, false},
		{"crowd.rollcall.internal.", dns.TypeA, 1000, 4096, false, 73, true},
		{"crowd.rollcall.internal.", dns.TypeA, 4092, 0, true, 4092, false},
		{"crowd.rollcall.internal.", dns.TypeA, 5000, 1232, true, 4092, false},
		{"_crowd._tcp.rollcall.internal.", dns.TypeSRV, 22, 1232, false, 22, false},
		{"_crowd._tcp.rollcall.internal.", dns.TypeSRV, 30, 1232, false, 22, true},
		{"_crowd._tcp.rollcall.internal.", dns.TypeSRV, 2000, 1232, true, 1259, false},
	} {
		q := question(tt.name, tt.kind)
		if tt.edns > 0 {
			q.SetEdns0(tt.edns, false)
		}
		z := zoneOf(t, registrytest.Settled(largeService(tt.endpoints)))
		a := ask(t, z, q, requester{tcp: tt.tcp, ringPosition: 1 << 63, rotation: 5})
		if len(slices.Compact(records(a.Answer))) != tt.want || a.Truncated != tt.truncated {
			t.Errorf("%+v: %d records, truncated %t", tt, len(a.Answer), a.Truncated)
		}
		if tt.tcp && tt.want < tt.endpoints && !slices.Contains(z.Truncations, Truncation{"crowd", dns.TypeToString[tt.kind], tt.want, tt.endpoints}) {
			t.Errorf("%+v: noted is %v", tt, z.Truncations)
		}
	}
}

// receivedRecords returns the sorted records that a client receives over UDP.
func receivedRecords(t *testing.T, z *zone, name string, kind uint16, client uint64, turn int) []string {
	t.Helper()
	return records(ask(t, z, question(name, kind).SetEdns0(1232, false), requester{ringPosition: client, rotation: turn}).Answer)
}

func TestClientGetsTheSameAddressesWhileNothingChanges(t *testing.T) {
	one, other := zoneOf(t, registrytest.Settled(largeService(200))), zoneOf(t, registrytest.Settled(largeService(200)))
	for turn := range 50 {
		if a, b := receivedRecords(t, one, "crowd.rollcall.internal.", dns.TypeA, 1<<62, 0), receivedRecords(t, other, "crowd.rollcall.internal.", dns.TypeA, 1<<62, turn); !slices.Equal(a, b) {
			t.Fatalf("another server answers %v, and not %v", b, a)
		}
	}
}

func TestClientsShareTheEndpointsThatDoNotFit(t *testing.T) {
	const endpoints, clients = 200, 2000
	z, seen := zoneOf(t, registrytest.Settled(largeService(endpoints))), make(map[string]int)
	for i := range clients { // neighbours, as in one network
		list := receivedRecords(t, z, "crowd.rollcall.internal.", dns.TypeA, hashAddr(clientAddr(i)), 0)
		for _, a := range list {
			seen[a]++
		}
	}
	want := clients * 73 / endpoints
	for a, n := range seen {
		if n < want*3/4 || n > want*5/4 {
			t.Errorf("%s has %d clients, want some %d", a, n, want)
		}
	}
	if len(seen) != endpoints {
		t.Errorf("%d endpoints have clients", len(seen))
	}
}

func TestChangeOfOneEndpointChangesTwoRecordsAtMost(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	for range 200 {
		full := largeService(100 + random.IntN(100))
		less := registry.Service{Name: full.Name, Endpoints: slices.Clone(full.Endpoints)}
		less.Endpoints = slices.Delete(less.Endpoints, 7, 8)
		client := random.Uint64()
		before := receivedRecords(t, zoneOf(t, registrytest.Settled(full)), "crowd.rollcall.internal.", dns.TypeA, client, 0)
		after := receivedRecords(t, zoneOf(t, registrytest.Settled(less)), "crowd.rollcall.internal.", dns.TypeA, client, 0)
		if fresh := slices.DeleteFunc(after, func(a string) bool { return slices.Contains(before, a) }); len(fresh) > 2 {
			t.Fatalf("of %d endpoints one has left, and a client gets %d others", len(full.Endpoints), len(fresh))
		}
	}
}

func TestClientGetsEndpointsWithPriorityFirst(t *testing.T) {
	s := largeService(100)
	for _, e := range s.Endpoints[:10] {
		e.Locality.Zone = "a"
	}
	for client := range 10 {
		q, near := question("_crowd._tcp.rollcall.internal.", dns.TypeSRV).SetEdns0(1232, false), 0
		for i, rr := range ask(t, zoneOf(t, registrytest.Settled(s)), q, requester{ringPosition: uint64(client) << 60}).Answer {
			if rr.(*dns.SRV).Priority == 0 {
				near++
				if i >= 10 {
					t.Errorf("record %d has priority", i)
				}
			}
		}
		if near != 10 {
			t.Errorf("%d of 10 records with priority are in the answer", near)
		}
	}
}
