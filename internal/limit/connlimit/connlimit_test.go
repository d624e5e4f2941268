package connlimit

import (
	"net/netip"
	"testing"
)

func TestOnePartyLeavesPlacesForOthers(t *testing.T) {
	p := New(3, 2)
	greedy, other := netip.MustParseAddr("10.0.0.1"), netip.MustParseAddr("10.0.0.2")
	for _, tt := range []struct {
		party netip.Addr
		want  bool
	}{{greedy, true}, {greedy, true}, {greedy, false}, {other, true}, {other, false}} {
		if got := p.TryAcquire(tt.party); got != tt.want {
			t.Errorf("with %d taken, %s gets one: %v", p.InUse(), tt.party, got)
		}
	}
	p.Release(greedy)
	if !p.TryAcquire(other) || p.InUse() != 3 {
		t.Error("a place that was given back cannot be taken")
	}
}

func TestPartyWithoutSlotsIsForgotten(t *testing.T) {
	l, party := New(1, 1), netip.MustParseAddr("10.0.0.1")
	l.TryAcquire(party)
	l.TryAcquire(netip.MustParseAddr("10.0.0.2")) // This one is refused.
	l.Release(party)
	if n := len(l.byParty); n != 0 {
		t.Errorf("%d addresses are kept", n)
	}
}
