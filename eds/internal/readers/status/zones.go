package status

import (
	"cmp"
	"fmt"
	"maps"
	"slices"

	"github.com/rollcall-fleet/rollcall/client"
	"github.com/rollcall-fleet/rollcall/eds/internal/override/zoneaware"
	"github.com/rollcall-fleet/rollcall/fleet"
	"github.com/rollcall-fleet/rollcall/internal/util/plural"
	"github.com/rollcall-fleet/rollcall/internal/util/sanitize"
)

// checkZones adds notes about zone-aware routing: services whose traffic has to leave the client's zone, and clients in
// a zone that has no endpoints at all.
func (s *statusBuilder) checkZones(in Input) {
	clients := make(map[fleet.Locality]int)
	asked := make(map[string]map[fleet.Locality]bool) // The zones of the subscribed clients, by service.
	for _, e := range in.Envoys {
		if e.Locality == (fleet.Locality{}) {
			continue
		}
		clients[e.Locality]++
		for _, svc := range e.Services {
			if asked[svc.Name] == nil {
				asked[svc.Name] = make(map[fleet.Locality]bool)
			}
			asked[svc.Name][e.Locality] = true
		}
	}
	if len(clients) == 0 {
		return
	}
	leaving, ranked, served := 0, false, make(map[fleet.Locality]bool)
	for _, svc := range in.Snapshot.Services {
		groups := svc.Localities()
		for _, g := range groups {
			served[g.Locality] = true
		}
		scope := cmp.Or(svc.Near, in.Near)
		ranked = ranked || scope.IsEnabled()
		for _, at := range slices.SortedFunc(maps.Keys(asked[svc.Name]), fleet.Locality.Compare) {
			if text := (zoneaware.Client{Scope: scope, Locality: at}).DescribeSpread(groups); text != "" {
				leaving++
				s.addNote(leaving, KindLeavesZone, client.Finding{
					Service: svc.Name,
					Name:    sanitize.Clean(zoneaware.NameOf(at)),
					Text:    svc.Name + ": " + sanitize.Clean(text),
					Command: "rollcall hosts " + shellQuote(svc.Name),
				})
			}
		}
	}
	if !ranked {
		return
	}
	unmatched := 0
	for _, at := range slices.SortedFunc(maps.Keys(clients), fleet.Locality.Compare) {
		if !served[at] {
			unmatched++
			s.addNote(unmatched, KindNoZone, client.Finding{
				Name:    sanitize.Clean(zoneaware.NameOf(at)),
				Command: "rollcall clients",
				Text: fmt.Sprintf("zone %s has no endpoints, but %s there; "+
					"check that the clients' --region and --zone match the upstreams' --region and --az",
					sanitize.Clean(zoneaware.NameOf(at)), plural.Phrase(clients[at], "Envoy runs", "Envoys run")),
			})
		}
	}
}
