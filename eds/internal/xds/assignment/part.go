package assignment

import (
	"cmp"
	"encoding/binary"
	"slices"
	"sync"

	"github.com/rollcall-fleet/rollcall/eds/internal/override/split"
	"github.com/rollcall-fleet/rollcall/eds/internal/xds/aperture"
	"github.com/rollcall-fleet/rollcall/fleet"
)

// Aperture limits each client to a subset of a large service's endpoints, called the client's part. Package aperture
// chooses the endpoints, and this file encodes them. Every client has a different part, so each endpoint is encoded
// separately in a partSource, and a part is assembled by concatenating those bytes. Successive assignments of a service
// share one Aperture, so that an unchanged endpoint is not encoded again.
type Aperture struct {
	Size  int          // Size is the minimum number of endpoints in a part.
	Tags  []string     // Tags lists the tags that requests can select endpoints on.
	Split *split.Split // Split is the service's traffic split, or nil.

	mu           sync.Mutex
	latestBySize map[int]*partSource // The latest source for each part size.
	latest       *partSource         // The latest source of any size.
}

// Equal reports whether two apertures produce the same parts. Either may be nil.
func (a *Aperture) Equal(b *Aperture) bool {
	if a == b {
		return true
	}
	if a == nil || b == nil {
		return false
	}
	return a.Size == b.Size && slices.Equal(a.Tags, b.Tags) && a.Split.SameGroups(b.Split)
}

// HasParts reports whether the assignment has an aperture, and more endpoints than the minimum size of a part.
func (a *Assignment) HasParts() bool { return a.Aperture != nil && len(a.Endpoints) > a.Aperture.Size }

// partSource holds the material from which all parts of one size are assembled. Each endpoint has the weight that it
// takes in a part, and is encoded as a chunk of its own.
type partSource struct {
	layout       *aperture.Layout
	endpoints    []Endpoint
	chunks       []*chunk
	fingerprints []uint64 // One fingerprint per chunk.
	serviceSize  int      // Approximate size of the whole service, as reported in versions.
}

// Part is the subset of an assignment's endpoints that one client receives.
type Part struct {
	assignment *Assignment
	source     *partSource
	indexes    []int32
}

// Part returns a client's part of the assignment, with at least size endpoints. The assignment must have an Aperture.
// Part can be slow, so the caller must not hold a lock that the decision loop needs.
func (a *Assignment) Part(c aperture.Client, size int) (Part, error) {
	s, err := a.partSource(size)
	if err != nil {
		return Part{}, err
	}
	return Part{a, s, s.layout.Part(c)}, nil
}

// Fingerprint returns a hash of the part's endpoints without encoding the part.
func (p Part) Fingerprint() uint64 {
	sum := uint64(p.source.serviceSize)
	for _, i := range p.indexes {
		sum += p.source.fingerprints[i]
	}
	return sum
}

// Endpoints returns the part's endpoints, sorted by address.
func (p Part) Endpoints() []Endpoint { return pick(p.source.endpoints, p.indexes) }

func pick[T any](all []T, indexes []int32) []T {
	picked := make([]T, len(indexes))
	for n, i := range indexes {
		picked[n] = all[i]
	}
	return picked
}

// Assignment returns the part in the form that clients receive. The result is not cached, because with a thousand
// clients the parts would take a hundred times as much memory as the whole service.
func (p Part) Assignment() *Assignment {
	a := New(p.assignment.Name, p.Endpoints(), nil)
	a.Settings = p.assignment.Settings
	a.Aperture = nil
	a.encodeOnce.Do(func() { a.setEncoding(a.encodeFromChunks(pick(p.source.chunks, p.indexes), p.source.serviceSize)) })
	return a
}

// partSource returns the source for parts of the given size, and builds it on first use.
func (a *Assignment) partSource(size int) (*partSource, error) {
	a.Aperture.mu.Lock()
	defer a.Aperture.mu.Unlock()
	if s := a.partSources[size]; s != nil {
		return s, nil
	}
	s, err := a.newPartSource(size, cmp.Or(a.Aperture.latestBySize[size], a.Aperture.latest, &partSource{}))
	if err != nil {
		return nil, err
	}
	if a.partSources == nil {
		a.partSources = make(map[int]*partSource, 1)
	}
	if a.Aperture.latestBySize == nil {
		a.Aperture.latestBySize = make(map[int]*partSource, 1)
	}
	a.partSources[size], a.Aperture.latestBySize[size], a.Aperture.latest = s, s, s
	return s, nil
}

// newPartSource builds the source for parts of the given size. It encodes only the endpoints that previous does not
// contain.
func (a *Assignment) newPartSource(size int, previous *partSource) (*partSource, error) {
	n := len(a.Endpoints)
	s := &partSource{
		layout:       aperture.NewLayout(a.Aperture.groupEndpoints(a.Endpoints), size),
		endpoints:    slices.Clone(a.Endpoints),
		chunks:       make([]*chunk, n),
		fingerprints: make([]uint64, n),
		serviceSize:  roundDownCount(countStaying(a.Endpoints)),
	}
	old := 0
	for i := range s.endpoints {
		ep := &s.endpoints[i]
		weight, envoyWeight := s.layout.Weight(i, ep.Weight), s.layout.Weight(i, ep.WeightForEnvoy())
		if weight != ep.Weight || envoyWeight != ep.WeightForEnvoy() {
			ep.Endpoint = new(*ep.Endpoint)
			ep.Weight, ep.EnvoyWeight = weight, envoyWeight
		}
		for old < len(previous.endpoints) && previous.endpoints[old].Addr.Compare(ep.Addr) < 0 {
			old++
		}
		if old < len(previous.endpoints) && sameEndpoint(previous.endpoints[old], *ep) {
			*ep, s.chunks[i], s.fingerprints[i] = previous.endpoints[old],
				previous.chunks[old], previous.fingerprints[old]
			continue
		}
		c, err := newChunk(s.endpoints[i:i+1], a.Keys)
		if err != nil {
			return nil, err
		}
		s.chunks[i], s.fingerprints[i] = c, fingerprintOf(c.pieces[0])
	}
	return s, nil
}

// roundDownCount rounds n down by at most an eighth. A part's version tells a newly started server how large the
// service was, but must not change every time an endpoint outside the part is added or removed.
func roundDownCount(n int) int {
	step := 0
	for next := 1; next <= n; next += next/8 + 1 {
		step = next
	}
	return step
}

// fingerprintOf hashes an endpoint's encoded bytes together with its locality, which the bytes do not include.
func fingerprintOf(p piece) uint64 {
	return binary.BigEndian.Uint64(appendDigest(nil, slices.Concat(p.digest[:], []byte(p.Region+"\x00"+p.Zone))))
}

// groupEndpoints assigns each endpoint to a group, so that the endpoints in a group are interchangeable for every
// request.
func (a *Aperture) groupEndpoints(endpoints []Endpoint) []aperture.Endpoint {
	type groupKey struct {
		fleet.Locality
		canary bool
		share  int
		tags   string
	}
	groups, list := make(map[groupKey]int), make([]aperture.Endpoint, len(endpoints))
	for i, ep := range endpoints {
		k := groupKey{Locality: ep.Locality, canary: ep.Canary}
		if a.Split != nil {
			k.share = a.Split.GroupOfEndpoint(&ep.Endpoint.Endpoint)
		}
		for _, tag := range a.Tags {
			k.tags += ep.Tags[tag] + "\x00"
		}
		g, known := groups[k]
		if !known {
			g, groups[k] = len(groups), len(groups)
		}
		list[i] = aperture.Endpoint{
			Addr:    ep.Addr,
			Group:   g,
			Weight:  ep.Weight,
			Leaving: ep.Leaving,
		}
	}
	return list
}
