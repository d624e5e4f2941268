package registry

import (
	"github.com/rollcall-fleet/rollcall/eds/internal/override/split"
	"github.com/rollcall-fleet/rollcall/eds/internal/override/zoneaware"
	"github.com/rollcall-fleet/rollcall/fleet"
)

// mostZones bounds the localities of which the share over the fleet is made: each is compared with all.
const mostZones = 100

// overZones fills in what the groups of a split get where clients use near endpoints first, if each zone has
// as many requests. The weights are those of the whole service, so that a zone that has endpoints of a small group
// alone is too weak to keep its requests.
func (s *Split) overZones(scope zoneaware.Scope, serving []*contender) {
	if !scope.Ranks() {
		return
	}
	at := make(map[fleet.Locality]int)
	var zones []zoneaware.Group
	var parts [][]uint64 // of the weight of each zone, by group
	for _, cand := range serving {
		h := cand.endpoint
		i, known := at[h.Locality]
		if !known {
			if i = len(zones); i == mostZones {
				return
			}
			at[h.Locality] = i
			zones, parts = append(zones, zoneaware.Group{Locality: h.Locality}), append(parts, make([]uint64, len(s.Served)))
		}
		zones[i].Endpoints++
		zones[i].Weight += uint64(h.Weight)
		parts[i][cand.group] += uint64(h.Weight)
	}
	if len(zones) < 2 {
		return
	}
	shares := make([]float64, len(s.Served))
	for _, zone := range zones {
		places := zoneaware.Client{Scope: scope, Locality: zone.Locality}.Places(zones)
		first := uint64(0) // weight of the zones that this one's clients use
		for i := range zones {
			first += weightAt(places, zones, i)
		}
		for i := range zones {
			of := float64(weightAt(places, zones, i)) / float64(first) / float64(zones[i].Weight) / float64(len(zones))
			for g, w := range parts[i] {
				shares[g] += of * float64(w)
			}
		}
	}
	all := true // groups have endpoints, so that none has another one's requests
	for g, group := range s.By.Split.Groups {
		all = all && (group.Share == 0 || s.Served[g] > 0)
	}
	for g, share := range shares {
		s.Shares[g] = split.Share(share*float64(split.Whole-s.Dropped) + 0.5)
		want := s.By.Split.Groups[g].Share
		off := max(s.Shares[g], want) - min(s.Shares[g], want)
		s.Uneven = s.Uneven || all && !s.Off && off > want/10
	}
}

// weightAt is the weight of a zone for clients with these places, which are nil where all are alike; 0 where
// they use others first.
func weightAt(places []zoneaware.Place, zones []zoneaware.Group, i int) uint64 {
	switch {
	case places == nil:
		return zones[i].Weight
	case places[i].Priority > 0:
		return 0
	default:
		return uint64(places[i].Weight)
	}
}
