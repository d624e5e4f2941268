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

// Observations is what this server knows about the health of members' endpoints.
type Seen struct {
	Snapshot *registry.Snapshot   // The latest Snapshot.
	Past     registry.PriorStates // The endpoints' states before this server restarted.
	Evidence map[probe.Key]probe.Evidence
}

// ResolveProtocols quarantines copies of the members whose protocol differs from their service's, because Envoy uses
// one protocol for all endpoints of a cluster.
//
// If an operator has set the service's protocol, no member is rejected. Otherwise the service keeps its protocol until
// none of its endpoints answers and an endpoint with the other protocol does, so a newcomer never displaces endpoints
// that work. If this server does not know which protocol came first, the majority wins, and then the member that
// started first.
func Agree(members []*fleet.Member, overrides []override.Override, seen Seen) []*fleet.Member {
	return agree(members, mixed(members), overrides, seen)
}

// protocolResolver runs ResolveProtocols for successive results, and caches what it can between them.
type agreement struct {
	of    []*fleet.Member    // The list from which mixed was computed.
	mixed map[string]bool    // The services whose members use both protocols.
	told  map[uuid.UUID]bool // The members that have already been reported as rejected.
}

// apply resolves the protocol conflicts in r, and adds the rejections to r.
func (a *agreement) reach(r *Result, overrides []override.Override, seen Seen) {
	switch r.Proposed = r.Members; {
	case r.h2 == 0: // Without HTTP/2 members there is no conflict, so skip the scan.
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
	r.News, r.Refused = slices.Clone(r.News), maps.Clone(r.Refused) // The gate still owns the originals.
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

// WithoutProtocolRefusals returns members with the rejections for a protocol conflict undone. Such members are still
// probed, so that a healthy one can take over at once.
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

// healthRank orders endpoints by how strong the evidence is that they can serve.
type standing int

const (
	out     standing = iota // The endpoint cannot serve.
	unheard                 // Nothing is known about the endpoint yet.
	kept                    // The endpoint is held in service although it does not answer.
	answers                 // The endpoint answers, or is in service with no evidence against it.
)

// protocolGroup summarizes the members of a service that use one protocol.
type speakers struct {
	standing standing      // The best rank of any member.
	had      bool          // The service has used this protocol until now.
	n        int           // Number of members with the best rank.
	first    *fleet.Member // The member with the best rank that started first.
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

// protocols lists the protocols that a service can use, by the names that operators see.
var protocols = [2]string{override.HTTP1, override.HTTP2}

// protocolIndex returns the index of m's protocol in protocols.
func protocolOf(m *fleet.Member) int {
	if m.Protocol == fleet.ProtocolH2 {
		return 1
	}
	return 0
}

// mayServe reports whether the endpoint of m may be served, now or later.
func stays(m *fleet.Member) bool {
	return m.Role == fleet.RoleUpstream && m.Quarantine == "" && m.Liveness != fleet.Left && m.Endpoint.Health != fleet.Draining
}

// mixedServices returns the services whose members do not all use the same protocol.
func mixed(members []*fleet.Member) map[string]bool {
	var services map[string]bool // For each service with an HTTP/2 member, whether it also has an HTTP/1.1 member.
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

// rank returns the healthRank of m. e is its endpoint in the latest Snapshot, or nil if the member is new or was
// rejected.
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

// hasProtocolOverride reports whether an operator has set the protocol of a service.
func protocolSet(overrides []override.Override, service string) bool {
	key := override.Key{Service: service, Endpoint: override.Settings}
	i, set := slices.BinarySearchFunc(overrides, key, func(o override.Override, k override.Key) int { return o.Compare(k) })
	return set && overrides[i].Protocol != ""
}
