// Package aperture chooses which endpoints of a large service each client uses, a technique also known as subsetting. A
// client's subset is called its part. Packages assignment and resources call it. It is pure and uses only integer
// arithmetic, so every EDS server makes the same choice.
//
// # Rendezvous hashing
//
// Each client ranks the endpoints by a hash of its own identity and their address, and takes those that rank first
// (Thaler and Ravishankar, 1998). As a result, adding or removing an endpoint affects only the clients that use it,
// adding or removing a client affects no other client, and a larger part contains every smaller one. Round-robin
// (deterministic) subsetting would spread clients more evenly, but it needs an index for each client, which the EDS
// servers would have to agree on.
//
// # Groups
//
// Endpoints that requests can distinguish, such as those in different zones, form separate groups. Each group is ranked
// separately and is represented in every part. If a group is overrepresented in a part, its weights are scaled down so
// that it gets the same share of requests as in the whole service.
package aperture

import (
	"crypto/sha256"
	"encoding/binary"
	"math"
	"math/bits"
	"net/netip"
	"slices"
)

// minPerGroup is the minimum number of endpoints that each group contributes to a part.
const minPerGroup = 3

// Client is a hash that identifies a client.
type Client uint64

// ClientOf identifies a client by its node ID and machine. The node ID is not enough, because many Envoys keep the ID
// from a shared bootstrap.
func ClientOf(node string, machine netip.Addr) Client {
	sum := sha256.Sum256(append(machine.AppendTo(nil), "\x00"+node...))
	return Client(binary.BigEndian.Uint64(sum[:]))
}

// Endpoint holds the properties of an endpoint that affect the choice of parts.
type Endpoint struct {
	Addr   netip.AddrPort
	Group  int // Groups are numbered consecutively from 0.
	Weight uint32
	// A leaving endpoint does not count toward the size of a part, but remains in the parts that contained it.
	Leaving bool
}

// Layout holds what all parts of one size have in common. It is immutable.
type Layout struct {
	endpoints []hashedEndpoint
	groups    []group
	size      int // Number of endpoints in a part, excluding leaving endpoints.
	shift     int // Right shift applied to scaled weights, or -1 if weights are not scaled.
}

type hashedEndpoint struct {
	key     uint64
	group   int32
	leaving bool
}

type group struct {
	keys  []uint64 // Hashes of the endpoints that are not leaving.
	quota int      // Number of the group's endpoints in each part.
	scale uint64   // Multiplier for the group's weights, where fullScale means 1.
}

// NewLayout returns the layout for parts of at least size endpoints. If there are fewer endpoints, a part has all of
// them.
func NewLayout(endpoints []Endpoint, size int) *Layout {
	l := &Layout{endpoints: make([]hashedEndpoint, len(endpoints)), shift: -1}
	staying, weights := 0, uint64(0)
	for i, e := range endpoints {
		l.endpoints[i] = hashedEndpoint{hashAddress(e.Addr), int32(e.Group), e.Leaving}
		for len(l.groups) <= e.Group {
			l.groups = append(l.groups, group{scale: fullScale})
		}
		weights += uint64(e.Weight)
		if !e.Leaving {
			l.groups[e.Group].keys = append(l.groups[e.Group].keys, l.endpoints[i].key)
			staying++
		}
	}
	for i := range l.groups {
		g := &l.groups[i]
		if len(g.keys) == 0 {
			continue
		}
		g.setQuota(uint64(min(size, staying)), uint64(staying))
		l.size += g.quota
		if g.scale < fullScale {
			// Envoy sums weights in 32 bits, and grpc-java in 31 bits.
			l.shift = max(0, bits.Len64(weights*fullScale)-31)
		}
	}
	return l
}

const (
	fixedPointOne = 1 << 24 // The value 1 in fixed-point fractions.
	fullScale     = 1 << 10
)

// setQuota sets the group's quota and weight scale for parts that take size endpoints out of total. The quota is the
// group's proportional share of size, rounded up, and at least minPerGroup if the group has that many endpoints. If the
// quota exceeds the proportional share by more than 4%, the group's weights are scaled down to compensate. For example,
// a group with 10 of 1,000 endpoints deserves 1 place in a part of 100. It gets 3, each with about a third of its
// weight.
func (g *group) setQuota(size, total uint64) {
	n := uint64(len(g.keys))
	// Adding fixedPointOne-1 makes the division round up. The test below is fair/actual < 96%, in integers.
	quota := min(n, max(minPerGroup, (size*roundUpFraction(n, total)+fixedPointOne-1)/fixedPointOne))
	g.quota = int(quota)
	if fair, actual := n*size, quota*total; 25*fair < 24*actual {
		g.scale = max(1, (roundUpFraction(fair, actual)*fullScale+fixedPointOne/2)/fixedPointOne)
	}
}

// roundUpFraction rounds numerator/denominator up in steps of 2%, and returns it as a fraction of fixedPointOne.
// Changing a quota or a weight affects every client, so these values must not change each time an endpoint is added. No
// step lies close to 1/2, 1/3, 1/4 or 1/5.
func roundUpFraction(numerator, denominator uint64) uint64 {
	step := uint64(fixedPointOne)
	for next := step * 49 / 50; next*denominator >= numerator*fixedPointOne; next = next * 49 / 50 {
		step = next
	}
	return step
}

// Weight returns the weight that the endpoint at index i has within a part, given its configured weight.
func (l *Layout) Weight(i int, configured uint32) uint32 {
	if l.shift < 0 {
		return configured
	}
	return uint32(max(1, uint64(configured)*l.groups[l.endpoints[i].group].scale>>l.shift))
}

// Part returns the indexes of the client's endpoints in ascending order. Leaving endpoints are omitted if they make up
// half of the part, because Envoy would reach its panic threshold and send them traffic again.
func (l *Layout) Part(c Client) []int32 {
	cutoffs := make([]uint64, len(l.groups))
	for i := range l.groups {
		cutoffs[i] = l.groups[i].cutoffRank(c)
	}
	part := make([]int32, 0, l.size+1)
	for i, ep := range l.endpoints {
		if c.rank(ep.key) <= cutoffs[ep.group] {
			part = append(part, int32(i))
		}
	}
	if len(part) >= 2*l.size {
		part = slices.DeleteFunc(part, func(i int32) bool { return l.endpoints[i].leaving })
	}
	return part
}

// cutoffRank returns the highest rank among the group's endpoints in the client's part. It is a radix selection, which
// sorts only the ranks that share their first byte with the result.
func (g *group) cutoffRank(c Client) uint64 {
	if g.quota == len(g.keys) {
		return math.MaxUint64
	}
	var counts [256]int
	for _, key := range g.keys {
		counts[c.rank(key)>>56]++
	}
	bucket, remaining := uint64(0), g.quota
	for ; remaining > counts[bucket]; bucket++ {
		remaining -= counts[bucket]
	}
	ranks := make([]uint64, 0, counts[bucket])
	for _, key := range g.keys {
		if rank := c.rank(key); rank>>56 == bucket {
			ranks = append(ranks, rank)
		}
	}
	slices.Sort(ranks)
	return ranks[remaining-1]
}

func (c Client) rank(key uint64) uint64 { return mix(uint64(c) ^ key) }

// hashAddress returns an endpoint's hash key. It depends only on the address, so a process that restarts at the same
// address keeps its clients.
func hashAddress(addr netip.AddrPort) uint64 {
	ip := addr.Addr().As16()
	return mix(mix(mix(binary.BigEndian.Uint64(ip[:8]))^binary.BigEndian.Uint64(ip[8:])) ^ uint64(addr.Port()))
}

// mix is the finalizer of SplitMix64 (Steele, Lea and Flood, 2014). Each input bit flips about half of the output bits.
func mix(x uint64) uint64 {
	x = (x ^ x>>30) * 0xbf58476d1ce4e5b9
	x = (x ^ x>>27) * 0x94d049bb133111eb
	return x ^ x>>31
}
