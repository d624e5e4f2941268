package registry

import (
	"net/netip"
	"slices"

	"github.com/google/uuid"

	"github.com/rollcall-fleet/rollcall/fleet"
	"github.com/rollcall-fleet/rollcall/internal/util/slicediff"
)

// A stopper is a member that will stop its application after its drain (see fleet.Member.StoppingAfter). Its siblings are the
// registrations of the same address in other services. Their requests go to that application too, so they drain with it.

// siblingHold is how long siblings stay drained after their stopper has left. By then their own health checks have found the
// application gone, and decide when they return.
const siblingHold = DefaultProbeRound

// stops holds the stoppers of one Snapshot and their siblings. It is immutable.
type stops struct {
	stoppers []*fleet.Member               // Sorted by ID.
	siblings map[uuid.UUID][]*fleet.Member // By stopper. They are draining, unless their service may be reserved.
	drained  map[uuid.UUID]*fleet.Member   // Draining copies of the siblings that do not drain by themselves.
}

// findStops returns the stops among the members of the next Snapshot. It visits all members only while there is a stopper.
func (r *Registry) findStops(members []*fleet.Member, due *earliestDeadline) (s stops) {
	removed, added := slicediff.Changes(r.last.Members, members, fleet.CompareIDs)
	s.stoppers = slices.DeleteFunc(slices.Concat(r.last.stops.stoppers, added), func(m *fleet.Member) bool {
		isStopper := m.StoppingAfter > 0 && m.Endpoint.Health == fleet.Draining && m.Quarantine == ""
		hasLeftLongAgo := m.Liveness != fleet.Alive && due.now.Sub(m.Since) >= siblingHold
		return !isStopper || hasLeftLongAgo || slices.Contains(removed, m)
	})
	if len(s.stoppers) == 0 {
		return stops{}
	}
	fleet.SortMembers(s.stoppers)
	byAddr := make(map[netip.AddrPort][]*fleet.Member, len(s.stoppers))
	for _, stopper := range s.stoppers {
		byAddr[stopper.Endpoint.Addr] = nil
		if stopper.Liveness != fleet.Alive {
			due.add(stopper.Since.Add(siblingHold))
		}
	}
	for _, m := range members {
		if others, isStopping := byAddr[m.Endpoint.Addr]; isStopping && m.Role == fleet.RoleUpstream && m.Quarantine == "" {
			byAddr[m.Endpoint.Addr] = append(others, m)
		}
	}
	s.siblings, s.drained = make(map[uuid.UUID][]*fleet.Member), make(map[uuid.UUID]*fleet.Member)
	for _, stopper := range s.stoppers {
		for _, m := range siblingsOf(stopper, byAddr[stopper.Endpoint.Addr]) {
			// Any member can claim a port of its machine, which must not take down a service that is reserved with a key.
			mayBeReserved := m.Signature != "" || m.Registered.Named
			if m.Endpoint.Health != fleet.Draining && !mayBeReserved {
				m = new(*m)
				m.Endpoint.Health, m.Since = fleet.Draining, stopper.Since
				s.drained[m.ID] = m
			}
			s.siblings[stopper.ID] = append(s.siblings[stopper.ID], m)
		}
	}
	return s
}

// siblingsOf selects the siblings among the members at a stopper's address. For each, the first row that matches applies:
//
//	The member                                                   Result
//	has ended, or is a stopper itself                            is no sibling
//	is healthy, and has started since the drain began            is a successor, so there are no siblings
//	is healthy, and takes over the address in the same service   is a successor, so there are no siblings
//	is in the same service, or has started since                 is no sibling
//	is an application with rollcall's library                    is no sibling, because it drains by itself
//	is any other                                                 is a sibling
func siblingsOf(stopper *fleet.Member, sameAddr []*fleet.Member) (siblings []*fleet.Member) {
	for _, m := range sameAddr {
		isHealthy := m.Liveness == fleet.Alive && m.Endpoint.Health == fleet.Healthy
		isNew := m.Started.Sub(stopper.Started) > stopper.StoppingAfter
		isSameService := m.Service == stopper.Service
		switch {
		case m.Liveness == fleet.Left || m.Registered.Refused || m.StoppingAfter > 0:
		case isHealthy && (isNew || (isSameService && outranksRegistrar(m, stopper))):
			return nil
		case !isSameService && !isNew && m.Probe.OnBehalf:
			siblings = append(siblings, m)
		}
	}
	return siblings
}

// apply returns the members with each sibling replaced by its draining copy.
func (s stops) apply(members []*fleet.Member) []*fleet.Member {
	if len(s.drained) == 0 {
		return members
	}
	members = slices.Clone(members)
	for _, m := range s.drained {
		i, _ := fleet.FindMember(members, m.ID)
		members[i] = m
	}
	return members
}

// Siblings returns the registrations in other services that must drain before m stops its application.
func (s *Snapshot) Siblings(m *fleet.Member) []*fleet.Member { return s.stops.siblings[m.ID] }

// AsSibling returns a draining copy of the member with the given ID, if it drains only because it is a sibling.
func (s *Snapshot) AsSibling(id uuid.UUID) (m *fleet.Member, isSibling bool) {
	m, isSibling = s.stops.drained[id]
	return m, isSibling
}
