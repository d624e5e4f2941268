package joinserver

import (
	"net/netip"
	"sync"
)

// nameIndex holds the names of the machines that are not revoked. Every new xDS stream and every REST poll reads it, so
// it has its own lock instead of Store.mu, which is held while all machines are scanned. Its zero value is ready for
// use.
type nameIndex struct {
	mu     sync.Mutex
	byAddr map[netip.Addr]map[string]string // For each address, the machines' names by key ID.
}

// replace updates the index for a machine whose record has changed from prev to next. prev is the zero value for a new
// machine, and next is the zero value for a deleted one.
func (x *nameIndex) replace(prev, next Machine) {
	x.mu.Lock()
	defer x.mu.Unlock()
	delete(x.byAddr[prev.Address], prev.Key)
	if len(x.byAddr[prev.Address]) == 0 {
		delete(x.byAddr, prev.Address)
	}
	if next.Key == "" || next.IsRevoked() {
		return
	}
	if x.byAddr == nil {
		x.byAddr = make(map[netip.Addr]map[string]string)
	}
	if x.byAddr[next.Address] == nil {
		x.byAddr[next.Address] = make(map[string]string)
	}
	x.byAddr[next.Address][next.Key] = next.Name
}

// NameAt returns the name of the machine at an address, ignoring revoked machines. It returns "" if there is none, or if
// machines with different names share the address. It never waits for the disk.
func (s *Store) NameAt(addr netip.Addr) (name string) {
	s.names.mu.Lock()
	defer s.names.mu.Unlock()
	for _, other := range s.names.byAddr[addr] {
		if name != "" && name != other {
			return ""
		}
		name = other
	}
	return name
}
