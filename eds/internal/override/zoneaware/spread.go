package zoneaware

import (
	"fmt"
	"strings"

	"github.com/rollcall-fleet/rollcall/fleet"
)

// mostNamed is how many localities Spread names.
const mostNamed = 3

// Spread says in words how much of its traffic c keeps in its own zone, or region with that scope,
// and where the rest goes; "" where nothing leaves.
func (c Client) Spread(groups []Group) string {
	if !c.Among(groups).Prefers() {
		return ""
	}
	places := c.Places(groups)
	if places == nil {
		places = make([]Place, len(groups)) // all are alike
		for i, g := range groups {
			places[i].Weight = uint32(g.Endpoints)
		}
	}
	var kept, all uint64
	var to []string
	for i, p := range places {
		switch g := groups[i]; {
		case p.Priority > 0 || g.Endpoints == 0:
		case c.distance(g) == own:
			kept, all = kept+uint64(p.Weight), all+uint64(p.Weight)
		default:
			to, all = append(to, c.name(g.Locality)), all+uint64(p.Weight)
		}
	}
	if len(to) == 0 {
		return ""
	}
	if more := len(to) - mostNamed; more > 0 {
		to = append(to[:mostNamed], fmt.Sprintf("%d more", more))
	}
	if kept == 0 {
		return fmt.Sprintf("%s has no endpoint in service, its requests go to %s", c, strings.Join(to, ", "))
	}
	return fmt.Sprintf("%s keeps %d %% of its requests, the rest goes to %s", c, kept*100/all, strings.Join(to, ", "))
}

// String names the part of the fleet that is nearest to c.
func (c Client) String() string {
	if c.Scope == Region {
		return "region " + c.Region
	}
	return "zone " + NameOf(c.Locality)
}

// name names a locality beside c: without the region where that is the same.
func (c Client) name(l fleet.Locality) string {
	switch {
	case c.Scope == Region:
		return NameOf(l)
	case l.Region == c.Region && l.Zone != "":
		return l.Zone
	default:
		return NameOf(l)
	}
}

// NameOf writes a locality as REGION/ZONE, without what it does not have.
func NameOf(l fleet.Locality) string {
	return strings.Trim(l.Region+"/"+l.Zone, "/")
}
