package ledger

import (
	"net/netip"
	"slices"
	"testing"
)

func TestNumberOfRemovedEndpointsKeptForACKTrackingIsLimited(t *testing.T) {
	h := newPushHistory()
	var last netip.AddrPort
	for i := range maxRemovedAddresses + 10 { // Each push replaces the previous address.
		now := netip.AddrPortFrom(netip.AddrFrom4([4]byte{10, byte(i >> 16), byte(i >> 8), byte(i)}), 80)
		h.apply(uint64(i+1), []Change{{Addr: now, InService: true}, {Addr: last, Removed: true}})
		last = now
	}
	if n := len(h.byAddr); n > maxRemovedAddresses+2 {
		t.Errorf("the history has %d addresses, want at most maxRemovedAddresses+2", n)
	}
}

func TestServerWaitsForNonXDSClientsOnlyWhenRemovingAnEndpoint(t *testing.T) {
	l, in, out := New(10, testMaxNames), netip.MustParseAddrPort("10.0.0.1:80"), netip.MustParseAddrPort("10.0.0.2:80")
	l.RecordPush(1, []Publication{{Service: "web", Changes: []Change{{Addr: in, InService: true}, {Addr: out, Removed: true}}}})
	st := l.ServiceAcks("web").WithOtherReaders(func(netip.AddrPort) (int, []string) { return 1, []string{"reader"} })
	if got := st.StatusAt(out); got.Total != 2 || got.NumAcked != 1 || !slices.Equal(got.Behind, []string{"reader"}) {
		t.Errorf("a removed endpoint has the status %+v, want 1 of 2 with the reader behind", got)
	}
	if got := st.StatusAt(in); got.Total != 0 || got.Behind != nil {
		t.Errorf("a serving endpoint has the status %+v, want no readers", got)
	}
}
