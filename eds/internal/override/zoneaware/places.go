package zoneaware

import "github.com/rollcall-fleet/rollcall/fleet"

// Place is where a locality is in what a client receives.
type Place struct {
	Priority uint32 // clients use the lowest one that has healthy endpoints
	Weight   uint32 // among the localities of this priority, at least 1
}

// whole is the weight of all localities of a priority together, but for rounding. It is small
// enough for grpc-java, which takes sums from 2^31 on for negative.
const whole = 1_000_000

// Places returns the place of each group; nil where all are alike to c. Each priority up to the
// last has endpoints: gRPC clients reject gaps. A group whose endpoints are all leaving makes no
// priority of its own, so that nothing moves when they have left.
func (c Client) Places(groups []Group) []Place {
	if c = c.Among(groups); !c.Prefers() {
		return nil
	}
	var weights [distances]uint64
	for _, g := range groups {
		weights[c.distance(g)] += g.Weight
	}
	kept := c.keeps(groups)
	shared := weights[own] > 0 && kept < whole // own endpoints are too few for all traffic
	var priorities [distances]uint32
	for d, before := around, weights[own]; d < distances; d++ {
		priorities[d] = priorities[d-1]
		if before > 0 && weights[d] > 0 && !(d == around && shared) {
			priorities[d]++
		}
		before += weights[d]
	}
	if priorities[last] == 0 && !shared {
		return nil
	}
	places := make([]Place, len(groups))
	for i, g := range groups {
		d := c.distance(g)
		part := uint64(whole)
		switch {
		case shared && d == own:
			part = kept
		case shared && d == around:
			part = whole - kept
		}
		places[i] = Place{Priority: priorities[d], Weight: uint32(max(1, part*g.Weight/max(1, weights[d])))}
	}
	return places
}

// keeps returns how much of the client's traffic its own endpoints keep, of whole. They keep all
// of it where they are at least two, and have half of the capacity that clients have on average
// in each zone (in each region, with that scope). Below, they keep as much as gives each of them
// twice the load that it would have if all shared all traffic; a single one keeps half at most.
// None keep less than where all share alike.
func (c Client) keeps(groups []Group) uint64 {
	var weight, total, endpoints uint64
	parts := make(map[fleet.Locality]struct{}) // zones or regions
	for _, g := range groups {
		d := c.distance(g)
		if d >= far || g.Endpoints == 0 {
			continue
		}
		if d == own {
			weight, endpoints = weight+g.Weight, endpoints+uint64(g.Endpoints)
		}
		part := g.Locality
		if c.Scope == Region {
			part.Zone = ""
		}
		parts[part] = struct{}{}
		total += g.Weight
	}
	if total == 0 {
		return 0
	}
	alike := (whole*weight + total - 1) / total // rounded up, so that half of a fair share is not just below
	return max(alike, min(whole, 2*uint64(len(parts))*alike, endpoints*whole/2))
}
