package status

import (
	"cmp"
	"fmt"
	"maps"
	"net/netip"
	"slices"

	"github.com/rollcall-fleet/rollcall/client"
	"github.com/rollcall-fleet/rollcall/eds/internal/finding"
	"github.com/rollcall-fleet/rollcall/eds/internal/loadstats"
	"github.com/rollcall-fleet/rollcall/eds/internal/override/zoneaware"
	"github.com/rollcall-fleet/rollcall/eds/internal/registry"
	"github.com/rollcall-fleet/rollcall/eds/internal/xds/ledger"
	"github.com/rollcall-fleet/rollcall/fleet"
	"github.com/rollcall-fleet/rollcall/internal/util/sanitize"
)

// checkOutliers reports the endpoints that pass their health checks but fail real requests: those of all clients, of
// the clients in one zone, or of single clients. The last is only a note if one crawler could have caused it.
func (s *statusBuilder) checkOutliers(in Input) {
	// For each zone, the number of endpoints that only its clients cannot reach.
	unreachableByZone := make(map[fleet.Locality]int)
	notes := 0
	for _, svc := range in.Snapshot.Services {
		paths := in.FailingPaths[svc.Name]
		for _, outlier := range svc.Outliers {
			nodes := paths[outlier.Addr].Nodes
			// Without a zone, the endpoint fails requests from all clients.
			if outlier.Zone == (fleet.Locality{}) {
				s.addProblem(finding.KindFailsRequests, s.describeFailingEndpoint(svc, outlier.Addr, nodes,
					joinClauses(ifEjected(outlier, "it has been taken out of service"), possibleCauses)))
				continue
			}
			unreachableByZone[outlier.Zone]++
			zone := sanitize.Clean(cmp.Or(outlier.Zone.Zone, outlier.Zone.Region))
			advice := ifEjected(outlier, "clients in that zone now use it only as a last resort")
			if len(nodes) > 0 {
				advice = joinClauses(advice, "reported by "+nameEnvoys(nodes))
			}
			s.addProblem(finding.KindPartition, client.Finding{
				Service: svc.Name,
				Name:    outlier.Addr.String() + " from " + zone,
				Command: whyCommand(svc.Name, outlier.Addr),
				Because: findingKey(string(finding.KindZoneDown), "", zoneaware.NameOf(outlier.Zone)),
				Symptom: fmt.Sprintf("%s: all requests from zone %s to %s fail, but requests from other zones succeed",
					svc.Name, zone, outlier.Addr),
				Advice: advice,
			})
		}
		for _, addr := range slices.SortedFunc(maps.Keys(paths), netip.AddrPort.Compare) {
			// The paths are up to a second older than the Snapshot, in which the endpoint may have failed its check.
			if e := findByAddr(svc.Endpoints, addr); e == nil || e.State != registry.StateHealthy || isOutlier(svc, addr) {
				continue
			}
			advice := possibleCauses
			if paths[addr].OthersSucceed {
				advice = joinClauses(advice, "requests from other Envoys succeed, so check the network and the firewalls in between")
			}
			f := s.describeFailingEndpoint(svc, addr, paths[addr].Nodes, advice)
			if mayBeOneCrawler(in, svc.Name) {
				notes++
				s.addNote(notes, finding.KindFailsRequests, f)
				continue
			}
			s.addProblem(finding.KindFailsRequests, f)
		}
	}
	// If a zone cannot reach several endpoints, report the zone as their common cause, unless it is already reported as
	// down.
	for _, zone := range slices.SortedFunc(maps.Keys(unreachableByZone), fleet.Locality.Compare) {
		name := zoneaware.NameOf(zone)
		n := unreachableByZone[zone]
		isReportedDown := slices.ContainsFunc(s.causes.found, func(c *cause) bool {
			return c.findingID() == causeKey{kind: finding.KindZoneDown, name: name}
		})
		if n > 1 && !isReportedDown {
			s.Problems = append(s.Problems, client.Finding{
				Kind:    string(finding.KindZoneDown),
				Name:    name,
				Command: "rollcall hosts",
				Symptom: fmt.Sprintf("zone %s: requests from this zone to %d endpoints fail, "+
					"but requests from other zones succeed", sanitize.Clean(name), n),
				Advice: "check the zone's network",
			})
		}
	}
}

// possibleCauses is the advice about failing requests. Load reports count both causes as the same kind of error.
const possibleCauses = "they either get 5xx responses or cannot connect"

// describeFailingEndpoint describes an endpoint that fails all requests of the given clients, which may be unknown.
func (s *statusBuilder) describeFailingEndpoint(svc *registry.Service, addr netip.AddrPort, nodes []string, advice string) client.Finding {
	service := svc.Name
	if e := findByAddr(svc.Endpoints, addr); e != nil && e.Rest.Cause != "" {
		advice = joinClauses(advice, restEffect)
	}
	return client.Finding{
		Service: service,
		Name:    addr.String(),
		Command: whyCommand(service, addr),
		Because: s.causes.keyForEndpoint(service, addr),
		Symptom: fmt.Sprintf("%s: %s to %s fail even though its health check passes", service, allRequestsFrom(nodes), addr),
		Advice:  advice,
	}
}

// describeFailingCause describes a cause whose endpoints all pass their health checks but fail requests.
func describeFailingCause(c *cause, paths loadstats.FailingPaths) string {
	var nodes []string
	for _, d := range c.endpoints {
		nodes = append(nodes, paths[d.service][d.Addr].Nodes...)
	}
	slices.Sort(nodes)
	return fmt.Sprintf("%s: %s to its %d endpoints fail even though their health checks pass",
		c.subject(), allRequestsFrom(slices.Compact(nodes)), len(c.endpoints))
}

func allRequestsFrom(nodes []string) string {
	if len(nodes) == 0 {
		return "all requests"
	}
	return "all requests from " + nameEnvoys(nodes)
}

// nameEnvoys returns a phrase such as "Envoy edge-1" or "Envoys a, b, c and 9 more".
func nameEnvoys(nodes []string) string {
	const maxNamed = 3
	names := sanitize.Clean(joinFirst(maxNamed, nodes))
	if len(nodes) == 1 {
		return "Envoy " + ledger.ShortLabel(names)
	}
	return "Envoys " + names
}

func isOutlier(svc *registry.Service, addr netip.AddrPort) bool {
	return slices.ContainsFunc(svc.Outliers, func(o registry.Outlier) bool { return o.Addr == addr })
}

// ifEjected returns text if the outlier has been ejected, and "" otherwise.
func ifEjected(outlier registry.Outlier, text string) string {
	if outlier.Ejected {
		return text
	}
	return ""
}
