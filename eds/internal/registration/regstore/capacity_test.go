package regstore

import (
	"errors"
	"net/netip"
	"testing"
	"time"
)

func TestPortsThatAreNeverUsedAgainTakeABoundedRoom(t *testing.T) {
	withStore(t, func(t *testing.T, s *Store) {
		s.opts.MaxActive = 20
		for port := range 1000 {
			c := newRequest("shop", "alice", "")
			c.Member.Endpoint.Addr = netip.AddrPortFrom(addr.Addr(), uint16(10_000+port))
			put(t, s, c)
			if _, _, err := s.Deregister("shop", c.Member.Endpoint.Addr, "alice"); err != nil {
				t.Fatal(err)
			}
			time.Sleep(time.Millisecond)
		}
		if n := s.entries.Len(); n > 40 || len(s.Members()) != n {
			t.Errorf("%d are kept, %d shown", n, len(s.Members()))
		}
		if _, last := s.entries.Lookup(netip.AddrPortFrom(addr.Addr(), 10_999)); !last {
			t.Error("the last one is forgotten before older ones")
		}
	})
}

// Any user of a machine may register programs there.
func TestMachineTakesNotAllPlaces(t *testing.T) {
	withStore(t, func(t *testing.T, s *Store) {
		s.opts.MaxActive = 20
		for port := range uint16(4) {
			put(t, s, newRequest("shop", "alice", "").at(port+1))
		}
		put(t, s, leasedRequest("alice").at(5))
		if _, _, err := s.Put(newRequest("shop", "alice", "").at(6)); !errors.Is(err, ErrFull) {
			t.Errorf("one more: %v", err)
		}
		put(t, s, leasedRequest("alice").at(7)) // its program has moved
		if _, _, err := s.Deregister("shop", netip.AddrPortFrom(addr.Addr(), 5), "alice"); err != nil {
			t.Fatal(err)
		}
		other := newRequest("shop", "alice", "")
		other.Member.Endpoint.Addr = netip.MustParseAddrPort("10.0.0.8:9000")
		put(t, s, other)
		if _, _, err := s.Deregister("shop", netip.AddrPortFrom(addr.Addr(), 1), "alice"); err != nil {
			t.Fatal(err)
		}
		put(t, s, newRequest("shop", "alice", "").at(6))
	})
}
