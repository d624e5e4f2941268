package status

import (
	"slices"
	"time"

	"github.com/rollcall-fleet/rollcall/eds/internal/finding"
	"github.com/rollcall-fleet/rollcall/eds/internal/override/zoneaware"
	"github.com/rollcall-fleet/rollcall/eds/internal/registry"
	"github.com/rollcall-fleet/rollcall/eds/internal/reports/observed"
	"github.com/rollcall-fleet/rollcall/fleet"
)

// sameOutageWithin is how close together a region's endpoints and an EDS server or client must be lost to count as one
// outage. Probes and gossip notice a cut link up to half a minute apart.
const sameOutageWithin = time.Minute

// addRegionCauses records the regions whose endpoints are all down, as happens when the link to a site is cut. Such a
// cause has the kind KindZoneDown, so that the alerts and scripts that watch for a lost zone also see a lost region. If
// the region has only one zone, it also has that zone's name.
func (c *causeIndex) addRegionCauses(snap *registry.Snapshot, upCounts map[string]int) {
	first := len(c.found)
	addCauses(c, snap, upCounts, func(_ string, e *registry.Endpoint) string {
		return e.Locality.Region
	}, func(region string) causeKey { return causeKey{finding.KindZoneDown, "", region} })
	for _, found := range c.found[first:] {
		zone := found.endpoints[0].Locality
		found.region = zone.Region
		if !slices.ContainsFunc(found.endpoints, func(d downEndpoint) bool { return d.Locality != zone }) {
			found.name = zoneaware.NameOf(zone)
		}
	}
}

// keyForRegion returns the key of the outage of a whole region, or "" if the region has none.
func (c *causeIndex) keyForRegion(region string) string {
	for _, candidate := range c.found {
		if region != "" && candidate.region == region {
			return candidate.key()
		}
	}
	return ""
}

// keyForRegionLostWith returns the key of the region that went down together with an unreachable EDS server, or "" if
// there is none. EDS servers do not announce a location, so the time is the only evidence that one is in that region.
func (c *causeIndex) keyForRegionLostWith(snap *registry.Snapshot, server observed.Server) string {
	m, known := snap.Member(server.ID)
	if !known || m.Liveness != fleet.Dead {
		return ""
	}
	return c.keyForRegionLostAt(m.Since)
}

// keyForRegionLostAt returns the key of the region that went down at about the given time, or "" if there is none.
func (c *causeIndex) keyForRegionLostAt(lost time.Time) string {
	for _, candidate := range c.found {
		if candidate.region != "" && latestDownTime(candidate.endpoints).Sub(lost).Abs() <= sameOutageWithin {
			return candidate.key()
		}
	}
	return ""
}

// isUnreachable reports whether none of the cause's endpoints answers at all, so that the network may be at fault.
func (c *cause) isUnreachable() bool {
	return !slices.ContainsFunc(c.endpoints, func(d downEndpoint) bool { return !doesNotAnswer(d) })
}
