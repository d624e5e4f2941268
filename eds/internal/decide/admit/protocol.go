package admit

import (
	"cmp"
	"fmt"
	"maps"
	"slices"

	"github.com/google/uuid"

	"github.com/rollcall-fleet/rollcall/eds/internal/override"
	"github.com/rollcall-fleet/rollcall/eds/internal/probe"
	"github.com/rollcall-fleet/rollcall/eds/internal/registry"
	"github.com/rollcall-fleet/rollcall/fleet"
	"github.com/rollcall-fleet/rollcall/internal/util/slicediff"
)

// Seen is what is known of the endpoints of members.
type Seen struct {
	Snapshot *registry.Snapshot   // the last one
	Past     registry.PriorStates // from before a restart of this server
	Evidence map[probe.Key]probe.Evidence
}

// Agree quarantines copies of the members that speak another protocol than their service, since Envoy
// speaks one to all endpoints of a cluster. A service speaks what an operator has set, and then no
// member is refused. Else it keeps the protocol that it has until none of its endpoints answers any more,
// and one that speaks the other protocol does: no newcomer takes out of service what works. Where this
// server knows of none that was first, most members decide, then the one that started first.
func Agree(members []*fleet.Member, overrides []override.Override, seen Seen) []*fleet.Member {
	return agree(members, mixed(members), overrides, seen)
}

// agreement is what Agree found last.
type agreement struct {
	of    []*fleet.Member    // looked at last
	mixed map[string]bool    // of them
	told  map[uuid.UUID]bool // who was refused
}

// reach has the members of r agree.
func (a *agreement) reach(r *Result, overrides []override.Override, seen Seen) {
	switch r.Proposed = r.Members; {
	case r.h2 == 0: // there is no need to look at thousands
		a.of, a.mixed = nil, nil
	case !slicediff.Same(r.Proposed, a.of):
		a.of, a.mixed = r.Proposed, mixed(r.Proposed)
	}
	r.Members = agree(r.Proposed, a.mixed, overrides, seen)
	told := a.told
	if a.told = nil; slicediff.Same(r.Members, r.Proposed) {
		return
	}
	a.told = make(map[uuid.UUID]bool)
	r.News, r.Refused = slices.Clone(r.News), maps.Clone(r.Refused) // they are the gate's
	for i, m := range r.Members {
		if m == r.Proposed[i] || m.Liveness != fleet.Alive {
			continue
		}
		if a.told[m.ID] = true; !told[m.ID] {
			r.News = append(r.News, Refusal{m, Protocol})
		}
		r.Refused[Protocol]++
	}
}

// Heard returns members, but as they were where they are refused for their protocol alone: they are
// probed, so that one that answers can take over at once.
func (r *Result) Heard(members []*fleet.Member) []*fleet.Member {
	if slicediff.Same(r.Members, r.Proposed) {
		return members
	}
	proposed := make(map[*fleet.Member]*fleet.Member)
	for i, m := range r.Members {
		proposed[m] = r.Proposed[i]
	}
	heard := slices.Clone(members)
	for i, m := range members {
		if was := proposed[m]; was != nil {
			heard[i] = was
		}
	}
	return heard
}

// standing is how much speaks for an endpoint.
type standing int

const (
	out     standing = iota // it cannot serve
	unheard                 // nothing is known of it yet
	kept                    // it is in service although it does not answer
	answers                 // it answers, or it is in service and nothing speaks against that
)

// speakers are the members of a service that speak one protocol.
type speakers struct {
	standing standing      // the best
	had      bool          // the service has spoken their protocol until now
	n        int           // that have this standing
	first    *fleet.Member // of these, the one that started first
}

func (s *speakers) add(m *fleet.Member, has standing) {
	if has > s.standing {
		s.standing, s.n = has, 0
	}
	if has == out || has < s.standing {
		return
	}
	if s.n++; s.n == 1 || startedBefore(m, s.first) {
		s.first = m
	}
}

func (s *speakers) outdo(o *speakers) bool {
	switch {
	case s.standing != o.standing:
		return s.standing > o.standing
	case s.had != o.had:
		return s.had
	case s.n != o.n:
		return s.n > o.n
	default:
		return s.n > 0 && startedBefore(s.first, o.first)
	}
}

func startedBefore(a, b *fleet.Member) bool {
	return cmp.Or(a.Started.Compare(b.Started), fleet.CompareIDs(a, b)) < 0
}

// protocols are those that a service can speak, as operators name them.
var protocols = [2]string{override.HTTP1, override.HTTP2}

// protocolOf returns the place of m's protocol in protocols.
func protocolOf(m *fleet.Member) int {
	if m.Protocol == fleet.ProtocolH2 {
		return 1
	}
	return 0
}

// stays reports whether the endpoint of m may be served, now or later.
func stays(m *fleet.Member) bool {
	return m.Role == fleet.RoleUpstream && m.Quarantine == "" && m.Liveness != fleet.Left && m.Endpoint.Health != fleet.Draining
}

// mixed returns the services whose members do not all speak the same.
func mixed(members []*fleet.Member) map[string]bool {
	var services map[string]bool // with a member that speaks HTTP/2: whether another one does not
	for _, m := range members {
		if m.Protocol == fleet.ProtocolH2 && stays(m) {
			if services == nil {
				services = make(map[string]bool)
			}
			services[m.Service] = false
		}
	}
	if services == nil {
		return nil
	}
	for _, m := range members {
		if m.Protocol != fleet.ProtocolH2 && stays(m) {
			if _, speaks := services[m.Service]; speaks {
				services[m.Service] = true
			}
		}
	}
	maps.DeleteFunc(services, func(_ string, mixed bool) bool { return !mixed })
	return services
}

func agree(members []*fleet.Member, mixed map[string]bool, overrides []override.Override, seen Seen) []*fleet.Member {
	parts := make(map[string]*[2]speakers, len(mixed))
	endpoints := make(map[uuid.UUID]*registry.Endpoint)
	for service := range mixed {
		if protocolSet(overrides, service) {
			continue
		}
		s, known := seen.Snapshot.Find(service)
		known = known && seen.Snapshot.Settled
		parts[service] = &[2]speakers{{had: known && s.Protocol == ""}, {had: known && s.Protocol == fleet.ProtocolH2}}
		for _, e := range s.Endpoints {
			endpoints[e.ID] = e
		}
	}
	if len(parts) == 0 {
		return members
	}
	for _, m := range members {
		if p := parts[m.Service]; p != nil && m.Role == fleet.RoleUpstream && m.Quarantine == "" {
			own := &p[protocolOf(m)]
			own.had = own.had || !seen.Snapshot.Settled && seen.Past[m.ID].Served
			own.add(m, seen.standing(m, endpoints[m.ID]))
		}
	}
	agreed := slices.Clone(members)
	for i, m := range members {
		p := parts[m.Service]
		if p == nil || !stays(m) {
			continue
		}
		if own := protocolOf(m); p[1-own].outdo(&p[own]) {
			refused := *m
			refused.Quarantine = fmt.Sprintf("it speaks %s, and its service %s: give it another --protocol, or set what the service speaks with rollcall protocol", protocols[own], protocols[1-own])
			agreed[i] = &refused
		}
	}
	return agreed
}

// standing returns that of a member. Its endpoint is that of the last Snapshot; nil for one that was
// refused, or is new.
func (s *Seen) standing(m *fleet.Member, e *registry.Endpoint) standing {
	switch verdict := s.Evidence[probe.KeyOf(m)].Verdict; {
	case !stays(m) || m.Endpoint.Health != fleet.Healthy:
		return out
	case e != nil && e.Served && e.Held:
		return kept
	case e != nil && e.Served:
		return answers
	case e != nil || m.Liveness != fleet.Alive:
		return out
	case verdict == probe.Good:
		return answers
	case verdict == probe.Unknown:
		return unheard
	default:
		return out
	}
}

// protocolSet reports whether an operator has set the protocol of a service.
func protocolSet(overrides []override.Override, service string) bool {
	key := override.Key{Service: service, Endpoint: override.Settings}
	i, set := slices.BinarySearchFunc(overrides, key, func(o override.Override, k override.Key) int { return o.Compare(k) })
	return set && overrides[i].Protocol != ""
}
