package status

import (
	"cmp"
	"fmt"
	"maps"
	"net/netip"
	"slices"

	"github.com/rollcall-fleet/rollcall/client"
	"github.com/rollcall-fleet/rollcall/eds/internal/override/zoneaware"
	"github.com/rollcall-fleet/rollcall/eds/internal/registry"
	"github.com/rollcall-fleet/rollcall/fleet"
	"github.com/rollcall-fleet/rollcall/internal/util/plural"
	"github.com/rollcall-fleet/rollcall/internal/util/sanitize"
)

// checkOutliers reports the results of outlier detection: endpoints that pass their health checks but fail real
// requests, either from all clients or only from the clients in one zone.
func (s *statusBuilder) checkOutliers(in Input) {
	// For each zone, the number of endpoints that only its clients cannot reach.
	unreachableByZone := make(map[fleet.Locality]int)
	for _, svc := range in.Snapshot.Services {
		for _, outlier := range svc.Outliers {
			command := "rollcall why " + shellQuote(svc.Name) + " " + outlier.Addr.String()
			// Without a zone, the endpoint fails requests from all clients.
			if outlier.Zone == (fleet.Locality{}) {
				s.addProblem(KindFailsRequests, client.Finding{
					Service: svc.Name,
					Name:    outlier.Addr.String(),
					Command: command,
					Because: s.causes.keyForEndpoint(svc.Name, outlier.Addr),
					Text: fmt.Sprintf("%s: all requests%s to %s fail even though its health check passes%s",
						svc.Name, in.describeFailingClients(svc.Name, outlier.Addr),
						outlier.Addr, ifEjected(outlier, "; it has been taken out of service")),
				})
				continue
			}
			unreachableByZone[outlier.Zone]++
			zone := sanitize.Clean(cmp.Or(outlier.Zone.Zone, outlier.Zone.Region))
			s.addProblem(KindPartition, client.Finding{
				Service: svc.Name,
				Name:    outlier.Addr.String() + " from " + zone,
				Command: command,
				Because: findingKey(string(KindZoneDown), "", zoneaware.NameOf(outlier.Zone)),
				Text: fmt.Sprintf(
					"%s: all requests from zone %s to %s fail, but requests from other zones succeed%s", svc.Name,
					zone, outlier.Addr, ifEjected(outlier, "; clients in that zone now use it only as a last resort")),
			})
		}
	}
	// If a zone cannot reach several endpoints, report the zone as their common cause, unless it is already reported as
	// down.
	for _, zone := range slices.SortedFunc(maps.Keys(unreachableByZone), fleet.Locality.Compare) {
		name, n := zoneaware.NameOf(zone), unreachableByZone[zone]
		if known := slices.ContainsFunc(s.causes.found, func(c *cause) bool {
			return c.causeKey == causeKey{KindZoneDown, "", name}
		}); n > 1 && !known {
			s.Problems = append(s.Problems, client.Finding{
				Kind:    string(KindZoneDown),
				Name:    name,
				Command: "rollcall hosts",
				Text: fmt.Sprintf("zone %s: requests from this zone to %d endpoints fail, "+
					"but requests from other zones succeed; check the zone's network", sanitize.Clean(name), n),
			})
		}
	}
}

// describeFailingClients returns a phrase such as " from 12 Envoys" for the clients whose requests to an endpoint all
// fail. It returns "" if none of them reports to this server.
func (in *Input) describeFailingClients(service string, endpoint netip.AddrPort) string {
	if in.FailingClients != nil {
		if n := in.FailingClients(service, endpoint); n > 0 {
			return " from " + plural.Count(n, "Envoy")
		}
	}
	return ""
}

// ifEjected returns text if the outlier has been ejected, and "" otherwise.
func ifEjected(outlier registry.Outlier, text string) string {
	if outlier.Ejected {
		return text
	}
	return ""
}
