// Package zoneaware decides in which order a client uses the localities of a service, its own zone
// first, then its region, then the rest, and how much of its traffic each gets. It is pure, and
// knows no client but the one that it is asked for, so that every EDS server ranks alike.
package zoneaware

import "github.com/rollcall-fleet/rollcall/fleet"

// Scope is what counts as near to a client.
type Scope string

// The scopes.
const (
	Off    Scope = "off"    // all localities are alike
	Region Scope = "region" // those of its region
	Zone   Scope = "zone"   // its zone, then its region
)

// Ranks reports whether s makes a difference between localities.
func (s Scope) Ranks() bool { return s == Zone || s == Region }

// Scopes returns every scope, as operators name them.
func Scopes() []string { return []string{string(Zone), string(Region), string(Off)} }

// Client is where a client runs, and what is near to it. The zero Client prefers nothing.
type Client struct {
	Scope Scope
	fleet.Locality
}

// Prefers reports whether c may prefer some localities to others.
func (c Client) Prefers() bool { return c.Locality != (fleet.Locality{}) && c.Scope.Ranks() }

// Group is the endpoints of one locality, without those that are leaving.
type Group struct {
	fleet.Locality
	Unreached bool // requests of the client to them fail; those to others of the locality may not
	Endpoints int
	Weight    uint64 // of all of them
}

// Among returns c without what makes no difference among these groups: clients that it makes
// equal have equal places. So there are no more of them than localities and regions, whatever
// clients say of themselves.
func (c Client) Among(groups []Group) Client {
	if !c.Prefers() {
		return Client{}
	}
	var region Client
	for _, g := range groups {
		switch {
		case g.Endpoints == 0:
		case g.Unreached:
			return c
		case c.Scope == Zone && c.distance(g) == own:
			return c
		case g.Region == c.Region:
			region = Client{c.Scope, fleet.Locality{Region: c.Region}}
		}
	}
	return region
}

// How far an endpoint is from a client.
const (
	own    = iota // as near as the scope asks for
	around        // what takes part where these are too few
	far
	last // what it does not reach
	distances
)

func (c Client) distance(g Group) int {
	l := g.Locality
	switch {
	case g.Unreached:
		return last
	case c.Scope == Region && l.Region == c.Region:
		return own
	case c.Scope == Region:
		return around
	case c.Zone != "" && l == c.Locality:
		return own
	case l.Region == c.Region:
		return around
	default:
		return far
	}
}
