package joinserver

import (
	"maps"
	"net/netip"
	"slices"
	"sync"
	"time"
)

const (
	// newFleetPeriod is how long a fleet may still turn out to have been founded by mistake.
	newFleetPeriod = day

	// A sender is reported once it has sent minForeignMessages over minForeignPeriod, without a pause of foreignPause.
	// Members retry a lost EDS server every few seconds.
	minForeignMessages = 4
	minForeignPeriod   = 20 * time.Second
	foreignPause       = 2 * time.Minute

	maxForeignSenders = 256
)

// ForeignGossip records who sends gossip that this server cannot decrypt. If an EDS server loses its disk and founds a
// new fleet at its old address, that is the only sign of the original fleet. The zero value is ready for concurrent use.
type ForeignGossip struct {
	mu      sync.Mutex
	senders map[netip.Addr]foreignSender
}

type foreignSender struct {
	first, last time.Time
	messages    int
}

// Observe records one message.
func (f *ForeignGossip) Observe(from netip.Addr) {
	now := time.Now()
	f.mu.Lock()
	defer f.mu.Unlock()
	maps.DeleteFunc(f.senders, func(_ netip.Addr, s foreignSender) bool { return now.Sub(s.last) > foreignPause })
	s, known := f.senders[from]
	if !known {
		if len(f.senders) >= maxForeignSenders {
			return
		}
		s.first = now
	}
	s.last = now
	s.messages++
	if f.senders == nil {
		f.senders = make(map[netip.Addr]foreignSender)
	}
	f.senders[from] = s
}

// UnknownSenders returns the sorted addresses that keep sending and belong to no other machine. It returns nothing once
// the fleet is no longer new. self is this server's address. machines is called only if there is such a sender.
func (f *ForeignGossip) UnknownSenders(now, foundedAt time.Time, self netip.Addr, machines func() []Machine) []netip.Addr {
	if now.Sub(foundedAt) > newFleetPeriod {
		return nil
	}
	addrs := f.persistentSenders(now)
	if len(addrs) == 0 {
		return nil
	}
	// A machine of this fleet has an unknown key if it was revoked, or was off during a rotation.
	for _, m := range machines() {
		if m.Address == self {
			continue // This machine always has the current key, so the sender is a process of another fleet.
		}
		addrs = slices.DeleteFunc(addrs, func(addr netip.Addr) bool {
			return addr == m.Address || slices.Contains(m.Addresses, addr)
		})
	}
	slices.SortFunc(addrs, netip.Addr.Compare)
	return addrs
}

func (f *ForeignGossip) persistentSenders(now time.Time) (addrs []netip.Addr) {
	f.mu.Lock()
	defer f.mu.Unlock()
	for addr, s := range f.senders {
		isPersistent := s.messages >= minForeignMessages && s.last.Sub(s.first) >= minForeignPeriod
		if isPersistent && now.Sub(s.last) <= foreignPause && !addr.IsLoopback() {
			addrs = append(addrs, addr)
		}
	}
	return addrs
}
