package zoneaware

import (
	"fmt"
	"strings"

	"github.com/rollcall-fleet/rollcall/fleet"
)

// maxListed limits the localities that DescribeSpread lists by name.
const maxListed = 3

// DescribeSpread describes how much of c's traffic stays in its own zone or region, and where the rest goes. It returns
// "" if all of it stays.
func (c Client) DescribeSpread(groups []Group) string {
	if !c.Normalize(groups).HasPreference() {
		return ""
	}
	placements := c.Placements(groups)
	if placements == nil {
		placements = make([]Placement, len(groups)) // All endpoints are treated alike.
		for i, g := range groups {
			placements[i].Weight = uint32(g.Endpoints)
		}
	}
	var kept, all uint64
	var to []string
	for i, p := range placements {
		switch g := groups[i]; {
		case p.Priority > 0 || g.Endpoints == 0:
		case c.distance(g) == local:
			kept, all = kept+uint64(p.Weight), all+uint64(p.Weight)
		default:
			to, all = append(to, c.relativeName(g.Locality)), all+uint64(p.Weight)
		}
	}
	if len(to) == 0 {
		return ""
	}
	if more := len(to) - maxListed; more > 0 {
		to = append(to[:maxListed], fmt.Sprintf("%d more", more))
	}
	if kept == 0 {
		return fmt.Sprintf("%s has no endpoint in service, its requests go to %s", c, strings.Join(to, ", "))
	}
	return fmt.Sprintf("%s keeps %d %% of its requests, the rest goes to %s", c, kept*100/all, strings.Join(to, ", "))
}

// String returns the zone or region that c prefers.
func (c Client) String() string {
	if c.Scope == Region {
		return "region " + c.Region
	}
	return "zone " + NameOf(c.Locality)
}

// relativeName formats a locality, leaving out the region if c prefers a zone in the same region.
func (c Client) relativeName(l fleet.Locality) string {
	switch {
	case c.Scope == Region:
		return NameOf(l)
	case l.Region == c.Region && l.Zone != "":
		return l.Zone
	default:
		return NameOf(l)
	}
}

// NameOf formats a locality as REGION/ZONE, leaving out empty parts.
func NameOf(l fleet.Locality) string {
	return strings.Trim(l.Region+"/"+l.Zone, "/")
}
