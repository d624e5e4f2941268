package ledger

import (
	"fmt"
	"net/netip"
	"slices"
	"testing"
)

// pushEndpoint records a push that adds an endpoint to a service.
func pushEndpoint(l *Ledger, service string, seq uint64) {
	addr := netip.AddrPortFrom(netip.AddrFrom4([4]byte{10, 0, 0, byte(seq)}), 80)
	l.RecordPush(seq, []Publication{{Service: service, Changes: []Change{{Addr: addr, InService: true}}}})
}

func TestRolloutStatusReportsHowManyClientsAcknowledgedTheLatestChange(t *testing.T) {
	l := New(100, 10)
	pushEndpoint(l, "web", 1)
	var clients []*Account
	for i := range 8 {
		clients = append(clients, subscribedClient(l, fmt.Sprintf("edge-%d", i), 1))
	}
	pushEndpoint(l, "web", 2)
	pushEndpoint(l, "other", 3)
	acknowledge(clients[3], 2)
	got := l.Rollout("web")
	if want := []string{"edge-0", "edge-1", "edge-2", "edge-4", "edge-5"}; got.Push != 2 || got.NumAcked != 1 || got.Total != 8 || !slices.Equal(got.Behind, want) {
		t.Errorf("after one ACK, the rollout is %+v, want 1 of 8 at push 2 and the first five lagging clients", got)
	}
	for _, c := range clients {
		acknowledge(c, 3)
	}
	if got := l.Rollout("web"); got.NumAcked != 8 || got.Total != 8 || len(got.Behind) > 0 {
		t.Errorf("after all ACKs, the rollout is %+v, want 8 of 8", got)
	}
	if got := l.Rollout("unknown"); got.NumAcked != 0 || got.Total != 0 {
		t.Errorf("the rollout of an unknown service is %+v, want 0 of 0", got)
	}
}

func TestServiceIsListedAsChangedOnlyWhenUpdatedAfterTheGivenSequenceNumber(t *testing.T) {
	l := New(100, 10)
	pushEndpoint(l, "web", 1)
	pushEndpoint(l, "other", 2)
	l.RecordPush(3, nil)
	for after, want := range [][]string{{"other", "web"}, {"other"}, nil, nil} {
		got, last := l.ChangedSince(uint64(after))
		slices.Sort(got)
		if !slices.Equal(got, want) || last != 3 {
			t.Errorf("ChangedSince(%d) returned %v and %d, want %v and 3", after, got, last, want)
		}
	}
}

// BenchmarkRollout has 1,000 clients that subscribe to 1,000 services.
func BenchmarkRollout(b *testing.B) {
	l := New(10_000, 1000)
	names := make([]string, 1000)
	for i := range names {
		names[i] = fmt.Sprintf("service-%04d", i)
		pushEndpoint(l, names[i], uint64(i+1))
	}
	for i := range 1000 {
		subscribedClient(l, fmt.Sprint("edge-", i), 1).Acks.Subscribe(names)
	}
	b.Run("one service", func(b *testing.B) {
		for i := 0; b.Loop(); i++ {
			l.Rollout(names[i%len(names)])
		}
	})
	b.Run("nothing changed", func(b *testing.B) {
		for b.Loop() {
			l.ChangedSince(1000)
		}
	})
	b.Run("one of them changed", func(b *testing.B) {
		for b.Loop() {
			l.ChangedSince(999)
		}
	})
}
