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
type Observations struct {
	Snapshot    *registry.Snapshot   // The latest Snapshot.
	PriorStates registry.PriorStates // The endpoints' states before this server restarted.
	Evidence    map[probe.Key]probe.Evidence
}

// ResolveProtocols rejects the members whose protocol differs from their service's, because Envoy
// uses one protocol for all endpoints of a cluster. It replaces each of them with a copy whose Quarantine field gives
// the reason.
//
// If an operator has set the service's protocol, no member is rejected. Otherwise the service keeps its protocol until
// none of its endpoints answers and an endpoint with another protocol does, so a newcomer never displaces endpoints
// that work. If this server does not know which protocol came first, the majority wins, and then the member that
// started first.
func ResolveProtocols(members []*fleet.Member, overrides []override.Override, observed Observations) []*fleet.Member {
	return resolveProtocols(members, mixedServices(members), overrides, observed)
}

// protocolResolver runs ResolveProtocols for successive results, and caches what it can between them.
type protocolResolver struct {
	members  []*fleet.Member    // The list from which mixed was computed.
	mixed    map[string]bool    // The services whose members use several protocols.
	reported map[uuid.UUID]bool // The members that have already been reported as rejected.
}

// apply resolves the protocol conflicts in r, and adds the rejections to r. It keeps the members from before that step
// in r.Proposed.
func (p *protocolResolver) apply(r *Result, overrides []override.Override, observed Observations) {
	r.Proposed = r.Members
	switch {
	case r.numNotHTTP1 == 0: // If all members use HTTP/1.1, there is no conflict, so skip the scan.
		p.members = nil
		p.mixed = nil
	case !slicediff.Same(r.Proposed, p.members):
		p.members = r.Proposed
		p.mixed = mixedServices(r.Proposed)
	}
	r.Members = resolveProtocols(r.Proposed, p.mixed, overrides, observed)
	reportedBefore := p.reported
	p.reported = nil
	if slicediff.Same(r.Members, r.Proposed) {
		return
	}
	p.reported = make(map[uuid.UUID]bool)
	// The gate still owns the originals.
	r.NewRefusals = slices.Clone(r.NewRefusals)
	r.Refused = maps.Clone(r.Refused)
	for i, m := range r.Members {
		if m == r.Proposed[i] || m.Liveness != fleet.Alive {
			continue
		}
		p.reported[m.ID] = true
		if !reportedBefore[m.ID] {
			r.NewRefusals = append(r.NewRefusals, Refusal{m, Protocol})
		}
		r.Refused[Protocol]++
	}
}

// WithoutProtocolRefusals returns members with the rejections for a protocol conflict undone. Such members are still
// probed, so that a healthy one can take over at once.
func (r *Result) WithoutProtocolRefusals(members []*fleet.Member) []*fleet.Member {
	if slicediff.Same(r.Members, r.Proposed) {
		return members
	}
	proposed := make(map[*fleet.Member]*fleet.Member)
	for i, m := range r.Members {
		proposed[m] = r.Proposed[i]
	}
	restored := slices.Clone(members)
	for i, m := range members {
		if was := proposed[m]; was != nil {
			restored[i] = was
		}
	}
	return restored
}

// healthRank orders endpoints by how strong the evidence is that they can serve.
type healthRank int

const (
	rankUnusable healthRank = iota // The endpoint cannot serve.
	rankUnknown                    // Nothing is known about the endpoint yet.
	rankHeld                       // The endpoint is held in service although it does not answer.
	rankHealthy                    // The endpoint answers, or is in service with no evidence against it.
)

// protocolGroup summarizes the members of a service that use one protocol.
type protocolGroup struct {
	bestRank  healthRank    // The best rank of any member.
	incumbent bool          // The service has used this protocol until now.
	numBest   int           // Number of members with the best rank.
	first     *fleet.Member // The member with the best rank that started first.
}

func (g *protocolGroup) add(m *fleet.Member, rank healthRank) {
	if rank > g.bestRank {
		g.bestRank = rank
		g.numBest = 0
	}
	if rank == rankUnusable || rank < g.bestRank {
		return
	}
	g.numBest++
	if g.numBest == 1 || startedBefore(m, g.first) {
		g.first = m
	}
}

// beats reports whether the service should use this group's protocol rather than the other group's.
func (g *protocolGroup) beats(other *protocolGroup) bool {
	switch {
	case g.bestRank != other.bestRank:
		return g.bestRank > other.bestRank
	case g.incumbent != other.incumbent:
		return g.incumbent
	case g.numBest != other.numBest:
		return g.numBest > other.numBest
	default:
		return g.numBest > 0 && startedBefore(g.first, other.first)
	}
}

func startedBefore(a, b *fleet.Member) bool {
	return cmp.Or(a.Started.Compare(b.Started), fleet.CompareIDs(a, b)) < 0
}

// protocols lists the protocols that a service can use, by the names that operators see.
var protocols = [...]string{override.HTTP1, override.HTTP2, override.HTTPS}

// protocolIndex returns the index in protocols of a protocol as members announce it. They announce HTTP/1.1 as "".
func protocolIndex(protocol string) int { return max(slices.Index(protocols[:], protocol), 0) }

// mayServe reports whether the endpoint of m may be served, now or later.
func mayServe(m *fleet.Member) bool {
	isAdmitted := m.Role == fleet.RoleUpstream && m.Quarantine == ""
	isLeaving := m.Liveness == fleet.Left || m.Endpoint.Health == fleet.Draining
	return isAdmitted && !isLeaving
}

// mixedServices returns the services whose members do not all use the same protocol.
func mixedServices(members []*fleet.Member) map[string]bool {
	seen := make(map[string]string) // For each service that uses a protocol other than HTTP/1.1, one such protocol.
	for _, m := range members {
		if m.Protocol != "" && mayServe(m) {
			seen[m.Service] = m.Protocol
		}
	}
	if len(seen) == 0 {
		return nil
	}
	mixed := make(map[string]bool)
	for _, m := range members {
		if protocol, known := seen[m.Service]; known && protocol != m.Protocol && mayServe(m) {
			mixed[m.Service] = true
		}
	}
	return mixed
}

// resolveProtocols implements ResolveProtocols for the mixed services, which have members with several protocols. It
// groups each one's members by protocol, and rejects the members of the groups that lose.
func resolveProtocols(
	members []*fleet.Member,
	mixed map[string]bool,
	overrides []override.Override,
	observed Observations,
) []*fleet.Member {
	groups := make(map[string]*[len(protocols)]protocolGroup, len(mixed))
	endpoints := make(map[uuid.UUID]*registry.Endpoint)
	for service := range mixed {
		if hasProtocolOverride(overrides, service) {
			continue
		}
		s, known := observed.Snapshot.Find(service)
		known = known && observed.Snapshot.Knowledge.HasSettled()
		groups[service] = new([len(protocols)]protocolGroup)
		groups[service][protocolIndex(s.Protocol)].incumbent = known
		for _, e := range s.Endpoints {
			endpoints[e.ID] = e
		}
	}
	if len(groups) == 0 {
		return members
	}
	for _, m := range members {
		if byProtocol := groups[m.Service]; byProtocol != nil && m.Role == fleet.RoleUpstream && m.Quarantine == "" {
			own := &byProtocol[protocolIndex(m.Protocol)]
			// Until this server has settled, the protocol in use is known only from the states before its restart.
			wasServedBeforeRestart := !observed.Snapshot.Knowledge.HasSettled() && observed.PriorStates[m.ID].Served
			own.incumbent = own.incumbent || wasServedBeforeRestart
			own.add(m, observed.rank(m, endpoints[m.ID]))
		}
	}
	resolved := slices.Clone(members)
	for i, m := range members {
		byProtocol := groups[m.Service]
		if byProtocol == nil || !mayServe(m) {
			continue
		}
		own := protocolIndex(m.Protocol)
		best := own
		for other := range byProtocol {
			if byProtocol[other].beats(&byProtocol[best]) {
				best = other
			}
		}
		if best != own {
			refused := *m
			refused.Quarantine = fmt.Sprintf("it uses %s, but its service uses %s: "+
				"change its --protocol, or set the service's protocol with rollcall set",
				protocols[own], protocols[best])
			resolved[i] = &refused
		}
	}
	return resolved
}

// rank returns the healthRank of m. e is its endpoint in the latest Snapshot, or nil if the member is new or was
// rejected.
func (o *Observations) rank(m *fleet.Member, e *registry.Endpoint) healthRank {
	switch verdict := o.Evidence[probe.KeyOf(m)].Verdict; {
	case !mayServe(m) || m.Endpoint.Health != fleet.Healthy:
		return rankUnusable
	case e != nil && e.Served && e.Held:
		return rankHeld
	case e != nil && e.Served:
		return rankHealthy
	case e != nil || m.Liveness != fleet.Alive:
		return rankUnusable
	case verdict == probe.Good:
		return rankHealthy
	case verdict == probe.Unknown:
		return rankUnknown
	default:
		return rankUnusable
	}
}

// hasProtocolOverride reports whether an operator has set the protocol of a service.
func hasProtocolOverride(overrides []override.Override, service string) bool {
	key := override.Key{Service: service, Endpoint: override.SettingsKey}
	i, set := slices.BinarySearchFunc(overrides, key, func(o override.Override, k override.Key) int {
		return o.Compare(k)
	})
	return set && overrides[i].Protocol != ""
}
