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

// views are an assignment as clients in different zones receive it: with priorities and other
// weights of localities, around the same bytes of endpoints.
type views struct {
	mu     sync.Mutex
	made   map[zoneaware.Client]*Assignment
	marked map[fleet.Locality]*Assignment // for clients that do not reach some endpoints
	lean   map[Uses]*Assignment           // for clients that use less of the metadata
	places map[place]zoneaware.Place      // of a view itself; nil in an assignment without priorities
	of     *Assignment                    // whose endpoints a view has; nil in all others
}

// For returns what a client receives: a itself where it prefers no endpoint to others. Its
// version is derived from content, too. Do not call it with a lock that the registry's goroutine
// waits for, unless a is encoded.
func (a *Assignment) For(c zoneaware.Client) *Assignment {
	c.Scope = cmp.Or(a.Near, c.Scope)
	if slices.ContainsFunc(a.Unreached, func(u Unreached) bool { return u.From == c.Locality }) && c.Prefers() {
		return a.mark(c.Locality).For(c)
	}
	if !c.Prefers() || a.Encode() != nil {
		return a
	}
	groups := make([]zoneaware.Group, len(a.encoding.localities))
	for i, l := range a.encoding.localities {
		groups[i] = l.Group
	}
	if c = c.Among(groups); !c.Prefers() {
		return a
	}
	a.views.mu.Lock()
	defer a.views.mu.Unlock()
	if v := a.views.made[c]; v != nil {
		return v
	}
	v := a
	if places := c.Places(groups); places != nil {
		v = a.view(places)
	}
	if a.views.made == nil {
		a.views.made = make(map[zoneaware.Client]*Assignment)
	}
	a.views.made[c] = v
	return v
}

// mark returns a with the endpoints marked that clients in a zone do not reach.
func (a *Assignment) mark(zone fleet.Locality) *Assignment {
	a.views.mu.Lock()
	defer a.views.mu.Unlock()
	if m := a.views.marked[zone]; m != nil {
		return m
	}
	endpoints := slices.Clone(a.Endpoints)
	for i, h := range endpoints {
		endpoints[i].Unreached = slices.Contains(a.Unreached, Unreached{h.Addr, zone})
	}
	m := New(a.Name, endpoints, a)
	m.Settings = Settings{Near: a.Near, Keys: a.Keys, Dropped: a.Dropped}
	if a.views.marked == nil {
		a.views.marked = make(map[fleet.Locality]*Assignment)
	}
	a.views.marked[zone] = m
	return m
}

// view returns a with its localities at these places.
func (a *Assignment) view(places []zoneaware.Place) *Assignment {
	v := New(a.Name, a.Endpoints, nil)
	v.Dropped, v.views.of = a.Dropped, a
	v.views.places = make(map[place]zoneaware.Place, len(places))
	v.once.Do(func() {
		v.encoding = &encoding{localities: make([]*locality, len(places)), policy: a.encoding.policy}
		endpoints, digest, _ := ParseVersion(a.encoding.version)
		content := []byte(digest)
		for i, l := range a.encoding.localities {
			at := *l
			if v.err = at.frame(places[i]); v.err != nil {
				return
			}
			v.encoding.localities[i], v.views.places[placeOf(l.Group)] = &at, places[i]
			content = appendDigest(content, at.tail)
		}
		v.encoding.version = makeVersion(endpoints, digestOf(content))
		if a.Dropped == 0 { // else the factor is large already
			if v.encoding.policy, v.err = deterministic.Marshal(provision(v.encoding.localities)); v.err != nil {
				return
			}
		}
		v.encoding.write(v.Name)
		v.done.Store(true)
	})
	return v
}

// envoysFactor is Envoy's overprovisioning factor: of a priority or a locality with 71 % of its
// endpoints healthy, in percent, no request leaves.
const envoysFactor = 140

// provision has Envoy take endpoints that leave for absent: it would send a part of the requests to
// another zone until they have left.
func provision(localities []*locality) *endpointv3.ClusterLoadAssignment {
	factor := envoysFactor
	for _, l := range localities {
		if l.Endpoints > 0 {
			factor = max(factor, (envoysFactor*(l.Endpoints+l.leaving)+l.Endpoints-1)/l.Endpoints)
		}
	}
	if factor == envoysFactor {
		return nil
	}
	return &endpointv3.ClusterLoadAssignment{Policy: &endpointv3.ClusterLoadAssignment_Policy{OverprovisioningFactor: wrapperspb.UInt32(uint32(factor))}}
}

// ranked gives the localities of gRPC clients, of which a zone may have several, the places of
// their zones.
func (a *Assignment) ranked(list []*endpointv3.LocalityLbEndpoints, of []share) []*endpointv3.LocalityLbEndpoints {
	if a.views.places == nil {
		return list
	}
	weights := make(map[place]uint64)
	for i, l := range list {
		weights[of[i].place] += uint64(l.GetLoadBalancingWeight().GetValue())
	}
	for i, l := range list {
		at := a.views.places[of[i].place]
		weight := uint64(at.Weight) * uint64(l.GetLoadBalancingWeight().GetValue()) / weights[of[i].place]
		l.Priority, l.LoadBalancingWeight = at.Priority, wrapperspb.UInt32(uint32(max(1, weight)))
	}
	return list
}
