package ledger

import (
	"testing"
	"time"
)

func TestOneAddressMayHaveHalfOfTheStreams(t *testing.T) {
	cs := New(100, someNames)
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
		t.Fatalf("%d of the first address, %d in all", len(first), len(cs.streams))
	}
	for _, c := range first[:3] {
		cs.Close(c, false, time.Now())
	}
	if n := len(open("10.0.0.1:2", 10)); n != 3 {
		t.Errorf("%d come back where three have gone", n)
	}
	if n := len(open("10.0.0.2:2", 10)); n != 0 {
		t.Errorf("%d more than half", n)
	}
}
