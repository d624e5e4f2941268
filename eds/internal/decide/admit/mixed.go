package admit

import (
	"maps"

	"github.com/rollcall-fleet/rollcall/fleet"
	"github.com/rollcall-fleet/rollcall/internal/util/slicediff"
)

// mixedServices keeps track of the services whose members do not all use the same protocol. The zero value is ready for
// use.
type mixedServices struct {
	members  []*fleet.Member                // The members of the last update.
	counts   map[string]protocolCounts      // By service. A service without a member that may serve is absent.
	names    map[string]bool                // The services that are mixed.
	affected slicediff.Subset[fleet.Member] // The members of those services.
}

// protocolCounts counts a service's members that may serve, in the order of protocols.
type protocolCounts [len(protocols)]int

func (c protocolCounts) isMixed() bool {
	inUse := 0
	for _, n := range c {
		inUse += min(n, 1)
	}
	return inUse > 1
}

// update returns the members of all mixed services. Both lists are sorted by ID. It visits the members that have changed,
// and the others only when a service becomes mixed or stops being so.
func (s *mixedServices) update(members []*fleet.Member) []*fleet.Member {
	if s.counts == nil {
		s.counts = make(map[string]protocolCounts)
		s.names = make(map[string]bool)
	}
	namesBefore := maps.Clone(s.names)
	slicediff.SortedPointers(s.members, members, fleet.CompareIDs, func(prev, next *fleet.Member) {
		s.count(prev, -1)
		s.count(next, 1)
	})
	s.members = members
	if !maps.Equal(s.names, namesBefore) {
		s.affected = slicediff.Subset[fleet.Member]{}
	}
	if len(s.names) == 0 {
		return nil
	}
	return s.affected.Update(members, fleet.CompareIDs, func(m *fleet.Member) bool { return s.names[m.Service] })
}

// count adds m to its service's counts if n is 1, and removes it if n is -1. m may be nil.
func (s *mixedServices) count(m *fleet.Member, n int) {
	if m == nil || !mayServe(m) {
		return
	}
	counts := s.counts[m.Service]
	counts[protocolIndex(m.Protocol)] += n
	if counts == (protocolCounts{}) {
		delete(s.counts, m.Service)
	} else {
		s.counts[m.Service] = counts
	}
	if counts.isMixed() {
		s.names[m.Service] = true
	} else {
		delete(s.names, m.Service)
	}
}
