// Package zoneaware implements zone-aware routing, which operators turn on with the setting "near". It ranks a
// service's localities for one client (its own zone, then its region, then the rest) and decides how much traffic each
// gets. The xDS server uses the result as priorities and locality weights. The package is pure and looks at one client
// at a time, so every EDS server computes the same result.
package zoneaware

import "github.com/rollcall-fleet/rollcall/fleet"

// Scope says which localities a client prefers. It is the value of a service's "near" setting.
type Scope string

// The valid scopes.
const (
	Off    Scope = "off"    // No preference.
	Region Scope = "region" // The client's region.
	Zone   Scope = "zone"   // The client's zone, and then its region.
)

// IsEnabled reports whether s prefers some localities to others.
func (s Scope) IsEnabled() bool { return s == Zone || s == Region }

// Scopes returns the names of all valid scopes.
func Scopes() []string { return []string{string(Zone), string(Region), string(Off)} }

// Client is a client's locality and scope. The zero Client has no preference.
type Client struct {
	Scope Scope
	fleet.Locality
}

// HasPreference reports whether c has both a locality and an enabled scope.
func (c Client) HasPreference() bool { return c.Locality != (fleet.Locality{}) && c.Scope.IsEnabled() }

// Group summarizes the endpoints of one locality as one client sees them, not counting those that are draining. A
// locality normally has one Group. If the client cannot reach some of its endpoints, it has two: one for those
// endpoints and one for the others.
type Group struct {
	fleet.Locality
	Unreachable bool // The client's requests to these endpoints fail.
	Endpoints   int
	Weight      uint64 // The sum of the endpoints' weights.
}

// Normalize returns c without the details that make no difference for these groups, so that equivalent clients can
// share one result. Clients that normalize to the same value get the same placements, meaning the same priority and
// weight for each group. For example, all clients of a region whose own zones have no endpoints are equivalent.
//
// Unless a group is unreachable, every result is the zero Client, or a locality or region that has endpoints. Clients
// therefore cannot create more distinct results by making up localities.
func (c Client) Normalize(groups []Group) Client {
	if !c.HasPreference() {
		return Client{}
	}
	var regionOnly Client
	for _, g := range groups {
		switch {
		case g.Endpoints == 0:
			// All endpoints of the group are draining, so it gets no traffic.
		case g.Unreachable:
			// The client must avoid this group wherever it is itself, so it cannot be reduced to the zero Client.
			return c
		case c.Scope == Zone && c.distance(g) == local:
			// The client's own zone has endpoints, so the zone matters.
			return c
		case g.Region == c.Region:
			// The region matters. So far the zone does not, but a later group may still be in it.
			regionOnly = Client{c.Scope, fleet.Locality{Region: c.Region}}
		}
	}
	return regionOnly
}

// The distances between a client and a group, from nearest to farthest.
const (
	local = iota // In the client's zone or region, depending on the scope.
	// Takes the overflow from the local endpoints: the region's other zones with scope Zone, all other regions with
	// scope Region.
	nearby
	far         // In another region, or without a location. Only scope Zone has this distance.
	unreachable // The client's requests to the group fail.
	numDistances
)

func (c Client) distance(g Group) int {
	l := g.Locality
	switch {
	case g.Unreachable:
		return unreachable
	case c.Scope == Region && l.Region == c.Region:
		return local
	case c.Scope == Region:
		return nearby
	case c.Zone != "" && l == c.Locality:
		return local
	case l == fleet.Locality{}:
		// Even for a client that has only a zone, nothing says that these endpoints are in its region.
		return far
	case l.Region == c.Region:
		return nearby
	default:
		return far
	}
}
