package ledger

import (
	"testing"
	"time"
)

func TestOneAddressMayUseAtMostHalfOfTheStreamLimit(t *testing.T) {
	cs := New(100, testMaxNames)
	open := func(address string, n int) (in []*Account) {
		for range n {
			if c, ok := cs.Open(TransportEDS, address, time.Now()); ok {
				in = append(in, c)
			}
		}
		return in
	}
	first := open("10.0.0.1:1", 100)
	if len(first) != 50 || len(open("10.0.0.2:1", 100)) != 50 {
		t.Fatalf("accepted %d streams from the first address and %d in total, want 50 and 100",
			len(first), len(cs.streams))
	}
	for _, c := range first[:3] {
		cs.Close(c, false, time.Now())
	}
	if n := len(open("10.0.0.1:2", 10)); n != 3 {
		t.Errorf("accepted %d streams after three closed, want 3", n)
	}
	if n := len(open("10.0.0.2:2", 10)); n != 0 {
		t.Errorf("accepted %d streams beyond the address's half, want 0", n)
	}
}
