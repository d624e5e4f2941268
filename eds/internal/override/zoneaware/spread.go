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
	var localWeight, totalUsed uint64
	var destinations []string
	for i, p := range placements {
		switch g := groups[i]; {
		case p.Priority > 0 || g.Endpoints == 0:
			// The group is only a fallback, or all of its endpoints are draining.
		case c.distance(g) == local:
			localWeight += uint64(p.Weight)
			totalUsed += uint64(p.Weight)
		default:
			destinations = append(destinations, c.relativeName(g.Locality))
			totalUsed += uint64(p.Weight)
		}
	}
	if len(destinations) == 0 {
		return ""
	}
	if more := len(destinations) - maxListed; more > 0 {
		destinations = append(destinations[:maxListed], fmt.Sprintf("%d more", more))
	}
	if localWeight == 0 {
		return fmt.Sprintf("%s has no endpoint in service, its requests go to %s", c, strings.Join(destinations, ", "))
	}
	return fmt.Sprintf("%s keeps %d %% of its requests, the rest goes to %s",
		c, localWeight*100/totalUsed, strings.Join(destinations, ", "))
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
