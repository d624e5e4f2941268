package regstore

import (
	"net/netip"
	"slices"
	"time"
)

// Renewals and open requests are not replicated, so a server cannot tell by itself whether an instance that shares an
// address is alive at another server. It therefore asks the others before it applies an instance's deregistration.

// LiveInstance is an instance that one server knows to be alive.
type LiveInstance struct {
	Instance    string `json:"instance"`
	IsConnected bool   `json:"connected,omitempty"` // It keeps a request open to that server.
}

// Sighting is what the other servers know about the instances at an address. The zero value means that they were
// not asked.
type Sighting struct {
	Live       []LiveInstance
	IsComplete bool // Every other server has answered.
}

func (s Sighting) isAlive(instance string) bool {
	return slices.ContainsFunc(s.Live, func(l LiveInstance) bool { return l.Instance == instance })
}

func (s Sighting) isConnected(instance string) bool {
	return slices.Contains(s.Live, LiveInstance{Instance: instance, IsConnected: true})
}

// LiveInstances returns the instances that share addr, and that this server knows to be alive.
func (s *Store) LiveInstances(addr netip.AddrPort) (live []LiveInstance) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, w := range s.workersAt(addr) {
		if s.isAlive(time.Now(), addr, w) {
			live = append(live, LiveInstance{w.Instance, s.isConnected(instanceKey{addr, w.Instance})})
		}
	}
	return live
}

// NeedsSighting reports whether instance shares addr with another one that this server does not know to be alive.
func (s *Store) NeedsSighting(addr netip.AddrPort, instance string) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.ContainsFunc(s.workersAt(addr), func(w Worker) bool {
		return w.Instance != instance && !s.isAlive(time.Now(), addr, w)
	})
}

// workersAt returns the instances that share addr. The caller holds mu.
func (s *Store) workersAt(addr netip.AddrPort) []Worker {
	if e := s.entries.Get(addr); e != nil {
		return e.Workers
	}
	return nil
}
