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

// failing finds endpoints that pass their health checks, and on which the requests of clients fail: of
// all that send any, or of those of one zone.
func (s *finder) failing(in Input) {
	from := make(map[fleet.Locality]int) // endpoints that clients there alone do not reach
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

// whose says how many Envoys fail on an endpoint, if any report to this server.
func (in *Input) whose(service string, endpoint netip.AddrPort) string {
	if in.Failing != nil {
		if n := in.Failing(service, endpoint); n > 0 {
			return " of " + count(n, "Envoy")
		}
	}
	return ""
}

// whenOut returns what is done about d, if anything is.
func whenOut(d registry.Outlier, done string) string {
	if d.Ejected {
		return done
	}
	return ""
}
