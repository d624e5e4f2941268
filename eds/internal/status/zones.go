package status

import (
	"cmp"
	"fmt"
	"maps"
	"slices"

	"github.com/rollcall-fleet/rollcall/client"
	"github.com/rollcall-fleet/rollcall/eds/internal/finding"
	"github.com/rollcall-fleet/rollcall/eds/internal/override/zoneaware"
	"github.com/rollcall-fleet/rollcall/fleet"
	"github.com/rollcall-fleet/rollcall/internal/util/plural"
	"github.com/rollcall-fleet/rollcall/internal/util/sanitize"
)

// checkZones adds notes about zone-aware routing: services whose traffic has to leave the client's zone, and clients in
// a zone that has no endpoints at all.
func (s *statusBuilder) checkZones(in Input) {
	clients := make(map[fleet.Locality]int)
	clientZones := make(map[string]map[fleet.Locality]bool) // The zones of the subscribed clients, by service.
	for _, e := range in.Envoys {
		if e.Locality == (fleet.Locality{}) {
			continue
		}
		clients[e.Locality]++
		for _, svc := range e.Services {
			if clientZones[svc.Name] == nil {
				clientZones[svc.Name] = make(map[fleet.Locality]bool)
			}
			clientZones[svc.Name][e.Locality] = true
		}
	}
	if len(clients) == 0 {
		return
	}
	numSpillovers := 0
	zoneAware := false
	hasEndpoints := make(map[fleet.Locality]bool)
	for _, svc := range in.Snapshot.Services {
		groups := svc.Localities()
		for _, g := range groups {
			hasEndpoints[g.Locality] = true
			// A client that gives only its region is near the endpoints in all zones of that region.
			hasEndpoints[fleet.Locality{Region: g.Locality.Region}] = true
		}
		scope := cmp.Or(svc.Near, in.ZoneScope)
		zoneAware = zoneAware || scope.IsEnabled()
		for _, zone := range slices.SortedFunc(maps.Keys(clientZones[svc.Name]), fleet.Locality.Compare) {
			if text := (zoneaware.Client{Scope: scope, Locality: zone}).DescribeSpread(groups); text != "" {
				numSpillovers++
				s.addNote(numSpillovers, finding.KindLeavesZone, client.Finding{
					Service: svc.Name,
					Name:    sanitize.Clean(zoneaware.NameOf(zone)),
					Symptom: svc.Name + ": " + sanitize.Clean(text),
					Command: "rollcall hosts " + shellQuote(svc.Name),
				})
			}
		}
	}
	if !zoneAware {
		return
	}
	numEmptyZones := 0
	for _, zone := range slices.SortedFunc(maps.Keys(clients), fleet.Locality.Compare) {
		if !hasEndpoints[zone] {
			numEmptyZones++
			s.addNote(numEmptyZones, finding.KindNoZone, client.Finding{
				Name:    sanitize.Clean(zoneaware.NameOf(zone)),
				Command: "rollcall clients",
				Symptom: fmt.Sprintf("zone %s has no endpoints, but %s there",
					sanitize.Clean(zoneaware.NameOf(zone)), plural.Phrase(clients[zone], "Envoy runs", "Envoys run")),
				Advice: "check that the clients' --region and --zone match the upstreams'",
			})
		}
	}
}
