package assignment

import (
	"cmp"
	"slices"
	"sync"

	endpointv3 "github.com/envoyproxy/go-control-plane/envoy/config/endpoint/v3"
	"google.golang.org/protobuf/types/known/wrapperspb"

	"github.com/rollcall-fleet/rollcall/eds/internal/override/zoneaware"
	"github.com/rollcall-fleet/rollcall/fleet"
)

// views caches the variants of an assignment that different clients receive. A zone view is the variant for clients in
// one zone: it has its own priorities and locality weights, but shares the encoded endpoints.
type views struct {
	mu            sync.Mutex
	byClient      map[zoneaware.Client]*Assignment
	withUnreached map[fleet.Locality]*Assignment // Variants for the zones that cannot reach some endpoints.
	lean          map[MetadataFilter]*Assignment // Variants for clients that use less metadata.
	// The priority and weight of each locality. Nil unless this assignment is a zone view.
	places map[localityKey]zoneaware.Placement
	// The assignment whose endpoints this zone view shares. Nil unless this is a zone view.
	base *Assignment
}

// ZoneView returns the assignment as a zone-aware client receives it, or a itself if the client has no preference among
// the endpoints. A view's version is also derived from its content. Unless a is already encoded, the caller must not
// hold a lock that the registry's goroutine needs.
func (a *Assignment) ZoneView(c zoneaware.Client) *Assignment {
	c.Scope = cmp.Or(a.Near, c.Scope)
	if slices.ContainsFunc(a.Unreached, func(u Unreached) bool { return u.From == c.Locality }) && c.HasPreference() {
		return a.withUnreached(c.Locality).ZoneView(c)
	}
	if !c.HasPreference() || a.Encode() != nil {
		return a
	}
	groups := make([]zoneaware.Group, len(a.encoding.localities))
	for i, l := range a.encoding.localities {
		groups[i] = l.Group
	}
	if c = c.Normalize(groups); !c.HasPreference() {
		return a
	}
	a.views.mu.Lock()
	defer a.views.mu.Unlock()
	if v := a.views.byClient[c]; v != nil {
		return v
	}
	v := a
	if places := c.Placements(groups); places != nil {
		v = a.newZoneView(places)
	}
	if a.views.byClient == nil {
		a.views.byClient = make(map[zoneaware.Client]*Assignment)
	}
	a.views.byClient[c] = v
	return v
}

// withUnreached returns a copy of a in which the endpoints that the zone cannot reach are marked.
func (a *Assignment) withUnreached(zone fleet.Locality) *Assignment {
	a.views.mu.Lock()
	defer a.views.mu.Unlock()
	if m := a.views.withUnreached[zone]; m != nil {
		return m
	}
	endpoints := slices.Clone(a.Endpoints)
	for i, h := range endpoints {
		endpoints[i].Unreached = slices.Contains(a.Unreached, Unreached{h.Addr, zone})
	}
	m := New(a.Name, endpoints, a)
	m.Settings = Settings{Near: a.Near, Keys: a.Keys, Dropped: a.Dropped}
	if a.views.withUnreached == nil {
		a.views.withUnreached = make(map[fleet.Locality]*Assignment)
	}
	a.views.withUnreached[zone] = m
	return m
}

// newZoneView returns a view of a whose localities have the given priorities and weights.
func (a *Assignment) newZoneView(places []zoneaware.Placement) *Assignment {
	v := New(a.Name, a.Endpoints, nil)
	v.Dropped, v.views.base = a.Dropped, a
	v.views.places = make(map[localityKey]zoneaware.Placement, len(places))
	v.encodeOnce.Do(func() {
		v.encoding = &encoding{localities: make([]*locality, len(places)), policy: a.encoding.policy}
		endpoints, digest, _ := ParseVersion(a.encoding.version)
		content := []byte(digest)
		for i, l := range a.encoding.localities {
			copied := *l
			if v.err = copied.encodeHeadAndTail(places[i]); v.err != nil {
				return
			}
			v.encoding.localities[i], v.views.places[localityKeyOf(l.Group)] = &copied, places[i]
			content = appendDigest(content, copied.tail)
		}
		v.encoding.version = makeVersion(endpoints, shortDigest(content))
		if a.Dropped == 0 { // Otherwise dropPolicy has already set a large overprovisioning factor.
			if v.encoding.policy, v.err = deterministic.Marshal(
				overprovisioningPolicy(v.encoding.localities)); v.err != nil {
				return
			}
		}
		v.encoding.write(v.Name)
		v.isEncoded.Store(true)
	})
	return v
}

// defaultOverprovisioning is Envoy's default overprovisioning factor, in percent. With this value, a priority or
// locality keeps all its traffic while more than 71% of its endpoints are healthy.
const defaultOverprovisioning = 140

// overprovisioningPolicy raises the overprovisioning factor so that leaving endpoints have the same effect as absent
// ones. Otherwise Envoy would count them as unhealthy, and shift some requests to another zone until they are removed.
// It returns nil if the default is sufficient.
func overprovisioningPolicy(localities []*locality) *endpointv3.ClusterLoadAssignment {
	factor := defaultOverprovisioning
	for _, l := range localities {
		if l.Endpoints > 0 {
			factor = max(factor, (defaultOverprovisioning*(l.Endpoints+l.leaving)+l.Endpoints-1)/l.Endpoints)
		}
	}
	if factor == defaultOverprovisioning {
		return nil
	}
	return &endpointv3.ClusterLoadAssignment{
		Policy: &endpointv3.ClusterLoadAssignment_Policy{OverprovisioningFactor: wrapperspb.UInt32(uint32(factor))},
	}
}

// applyZonePlaces gives each gRPC locality the priority of its zone and a proportional share of the zone's weight. A
// zone can have several gRPC localities.
func (a *Assignment) applyZonePlaces(
	list []*endpointv3.LocalityLbEndpoints,
	keys []grpcLocalityKey,
) []*endpointv3.LocalityLbEndpoints {
	if a.views.places == nil {
		return list
	}
	weights := make(map[localityKey]uint64)
	for i, l := range list {
		weights[keys[i].localityKey] += uint64(l.GetLoadBalancingWeight().GetValue())
	}
	for i, l := range list {
		zonePlace := a.views.places[keys[i].localityKey]
		weight := uint64(zonePlace.Weight) * uint64(l.GetLoadBalancingWeight().GetValue()) / weights[keys[i].localityKey]
		l.Priority, l.LoadBalancingWeight = zonePlace.Priority, wrapperspb.UInt32(uint32(max(1, weight)))
	}
	return list
}
