package registry

import (
	"github.com/rollcall-fleet/rollcall/eds/internal/override/split"
	"github.com/rollcall-fleet/rollcall/eds/internal/override/zoneaware"
	"github.com/rollcall-fleet/rollcall/fleet"
)

// maxZones limits the number of localities for which adjustForZones does its work, because the cost is quadratic.
const maxZones = 100

// adjustForZones estimates the share that each group of a traffic split really gets when clients prefer endpoints in
// their own zone. A group is the set of endpoints with one value of the split's tag. The estimate only updates Shares
// and Uneven, for operators to see, and changes no weight.
//
// It assumes that all zones send the same number of requests. The shares can differ from the split because weights are
// set for the whole service. For example, a zone that only has endpoints of a small group has too little weight to keep
// its requests local.
func (s *Split) adjustForZones(scope zoneaware.Scope, serving []*rankedCandidate) {
	if !scope.IsEnabled() {
		return
	}
	zoneIndex := make(map[fleet.Locality]int)
	var zones []zoneaware.Group
	var groupWeights [][]uint64 // The weight of each zone, broken down by group.
	for _, cand := range serving {
		ep := cand.endpoint
		i, known := zoneIndex[ep.Locality]
		if !known {
			if i = len(zones); i == maxZones {
				return
			}
			zoneIndex[ep.Locality] = i
			zones, groupWeights = append(zones, zoneaware.Group{Locality: ep.Locality}),
				append(groupWeights, make([]uint64, len(s.Served)))
		}
		zones[i].Endpoints++
		zones[i].Weight += uint64(ep.Weight)
		groupWeights[i][cand.group] += uint64(ep.Weight)
	}
	if len(zones) < 2 {
		return
	}
	shares := make([]float64, len(s.Served))
	for _, zone := range zones {
		placements := zoneaware.Client{Scope: scope, Locality: zone.Locality}.Placements(zones)
		preferred := uint64(0) // Total weight of the zones that this zone's clients prefer.
		for i := range zones {
			preferred += preferredWeight(placements, zones, i)
		}
		for i := range zones {
			// Zone i receives a fraction of this zone's requests, and spreads it over its endpoints by weight. This zone
			// sends 1/len(zones) of all requests.
			sharePerWeight := float64(preferredWeight(placements, zones, i)) / float64(
				preferred) / float64(zones[i].Weight) / float64(len(zones))
			for g, w := range groupWeights[i] {
				shares[g] += sharePerWeight * float64(w)
			}
		}
	}
	allGroupsServed := true // Every group has endpoints, so no group receives another group's requests.
	for g, group := range s.Override.Split.Groups {
		allGroupsServed = allGroupsServed && (group.Share == 0 || s.Served[g] > 0)
	}
	for g, share := range shares {
		s.Shares[g] = split.Share(share*float64(split.Whole-s.Dropped) + 0.5)
		want := s.Override.Split.Groups[g].Share
		deviation := max(s.Shares[g], want) - min(s.Shares[g], want)
		if allGroupsServed && !s.Imprecise && deviation > want/10 {
			s.Uneven = true
		}
	}
}

// preferredWeight returns the weight that clients with the given placement give to zone i, or 0 if they prefer other
// zones. A nil placement means that they have no preference.
func preferredWeight(placements []zoneaware.Placement, zones []zoneaware.Group, i int) uint64 {
	switch {
	case placements == nil:
		return zones[i].Weight
	case placements[i].Priority > 0:
		return 0
	default:
		return uint64(placements[i].Weight)
	}
}
