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
	"github.com/rollcall-fleet/rollcall/internal/util/sanitize"
)

// checkOutliers reports the results of outlier detection: endpoints that pass their health checks but fail real
// requests, either from all clients or only from the clients in one zone.
func (s *finder) failing(in Input) {
	// For each zone, the number of endpoints that only its clients cannot reach.
	from := make(map[fleet.Locality]int)
	for _, svc := range in.Snapshot.Services {
		for _, d := range svc.Outliers {
			command := "rollcall why " + quoted(svc.Name) + " " + d.Addr.String()
			if d.Zone == (fleet.Locality{}) {
				s.problem(Lying, client.Finding{
					Service: svc.Name,
					Name:    d.Addr.String(),
					Command: command,
					Because: s.causes.at(svc.Name, d.Addr),
					Text:    fmt.Sprintf("%s: all requests%s to %s fail, while its health check passes%s", svc.Name, in.whose(svc.Name, d.Addr), d.Addr, whenOut(d, "; it is out of service")),
				})
				continue
			}
			from[d.Zone]++
			zone := sanitize.Clean(cmp.Or(d.Zone.Zone, d.Zone.Region))
			s.problem(Partition, client.Finding{
				Service: svc.Name,
				Name:    d.Addr.String() + " from " + zone,
				Command: command,
				Because: key(string(Zone), "", zoneaware.NameOf(d.Zone)),
				Text:    fmt.Sprintf("%s: all requests from zone %s to %s fail, those from elsewhere do not%s", svc.Name, zone, d.Addr, whenOut(d, "; clients there use it last")),
			})
		}
	}
	for _, zone := range slices.SortedFunc(maps.Keys(from), fleet.Locality.Compare) {
		name, n := zoneaware.NameOf(zone), from[zone]
		if known := slices.ContainsFunc(s.causes.found, func(c *cause) bool { return c.common == common{Zone, "", name} }); n > 1 && !known {
			s.Problems = append(s.Problems, client.Finding{
				Kind:    string(Zone),
				Name:    name,
				Command: "rollcall hosts",
				Text:    fmt.Sprintf("zone %s: requests from there to %d endpoints fail, those from elsewhere do not: look at its network", sanitize.Clean(name), n),
			})
		}
	}
}

// describeFailingClients returns a phrase such as " from 12 Envoys" for the clients whose requests to an endpoint all
// fail. It returns "" if none of them reports to this server.
func (in *Input) whose(service string, endpoint netip.AddrPort) string {
	if in.Failing != nil {
		if n := in.Failing(service, endpoint); n > 0 {
			return " of " + count(n, "Envoy")
		}
	}
	return ""
}

// ifEjected returns text if the outlier has been ejected, and "" otherwise.
func whenOut(d registry.Outlier, done string) string {
	if d.Ejected {
		return done
	}
	return ""
}
