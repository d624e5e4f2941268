package zoneaware

import "github.com/rollcall-fleet/rollcall/fleet"

// Placement is the priority and weight of a locality in the assignment that a client receives.
type Placement struct {
	Priority uint32 // Clients use the lowest priority that has healthy endpoints.
	Weight   uint32 // Relative to the other localities of the same priority. At least 1.
}

// totalWeight is the sum of the locality weights in one priority, apart from rounding. It is small enough for
// grpc-java, which treats sums of 2^31 or more as negative.
const totalWeight = 1_000_000

// Placements returns the placement of each group (the endpoints of one locality), or nil if c should treat all groups
// alike.
//
// Groups get priorities in order of their distance from the client: local, nearby, far and unreachable. If the local
// endpoints are too few for all of the client's traffic, some of it spills over: the nearby groups then share priority
// 0 with the local ones, and the weights divide the traffic as localShare says.
//
// Every priority up to the highest has endpoints, because gRPC clients reject gaps. A group whose endpoints are all
// draining gets no priority of its own, so that nothing moves when they are gone.
func (c Client) Placements(groups []Group) []Placement {
	c = c.Normalize(groups)
	if !c.HasPreference() {
		return nil
	}
	var weights [numDistances]uint64
	for _, g := range groups {
		weights[c.distance(g)] += g.Weight
	}
	localPart := c.localShare(groups)
	spills := weights[local] > 0 && localPart < totalWeight // The local endpoints are too few to take all the traffic.
	// A distance starts a new priority if it has endpoints and so does a closer one. The exception is nearby during a
	// spill, which stays at priority 0.
	var priorities [numDistances]uint32
	closerWeight := weights[local]
	for d := nearby; d < numDistances; d++ {
		priorities[d] = priorities[d-1]
		takesSpill := d == nearby && spills
		if closerWeight > 0 && weights[d] > 0 && !takesSpill {
			priorities[d]++
		}
		closerWeight += weights[d]
	}
	// Priorities only grow with distance, so here all groups have priority 0.
	if priorities[unreachable] == 0 && !spills {
		return nil
	}
	placements := make([]Placement, len(groups))
	for i, g := range groups {
		d := c.distance(g)
		part := uint64(totalWeight)
		switch {
		case spills && d == local:
			part = localPart
		case spills && d == nearby:
			part = totalWeight - localPart
		}
		placements[i] = Placement{Priority: priorities[d], Weight: uint32(max(1, part*g.Weight/max(1, weights[d])))}
	}
	return placements
}

// localShare returns the part of the client's traffic that stays on its local endpoints, out of totalWeight. They keep
// all of it if there are at least two and they have at least half the capacity of an average zone (or region, with that
// scope). Otherwise they keep enough to give each of them twice the load that it would have without zone awareness, and
// a single endpoint keeps at most half. They never keep less than they would get without zone awareness.
func (c Client) localShare(groups []Group) uint64 {
	var localWeight, total, localEndpoints uint64
	parts := make(map[fleet.Locality]struct{}) // The distinct zones or regions.
	for _, g := range groups {
		d := c.distance(g)
		if d >= far || g.Endpoints == 0 {
			continue
		}
		if d == local {
			localWeight += g.Weight
			localEndpoints += uint64(g.Endpoints)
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
	// The share without zone awareness is rounded up, so that exactly half the average capacity is enough.
	evenShare := (totalWeight*localWeight + total - 1) / total
	doubleLoadShare := 2 * uint64(len(parts)) * evenShare
	halfPerEndpoint := localEndpoints * totalWeight / 2
	return max(evenShare, min(totalWeight, doubleLoadShare, halfPerEndpoint))
}
