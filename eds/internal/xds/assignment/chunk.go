package assignment

import (
	"crypto/sha256"
	"encoding/binary"
	"fmt"
	"math"
	"net/netip"
	"slices"
	"sync"

	"github.com/rollcall-fleet/rollcall/eds/internal/override/zoneaware"
	"github.com/rollcall-fleet/rollcall/fleet"
)

// chunk is a few endpoints that follow each other, encoded once for as long as they
// stay as they are. Where one ends depends on the addresses alone, so that every EDS
// server has the same chunks, and a change affects only its own chunk.
type chunk struct {
	size   int     // endpoints
	pieces []piece // one of each locality

	mu    sync.Mutex
	forms map[Uses]*chunk // for clients that use less
}

// place is a locality, or those in it that a client does not reach.
type place struct {
	fleet.Locality
	unreached bool
}

func (h Endpoint) place() place { return place{h.Locality, h.Unreached} }

func placeOf(g zoneaware.Group) place { return place{g.Locality, g.Unreached} }

func (p place) compare(o place) int {
	if c := p.Locality.Compare(o.Locality); c != 0 || p.unreached == o.unreached {
		return c
	}
	if o.unreached {
		return -1
	}
	return 1
}

// piece is what a chunk has of one place.
type piece struct {
	zoneaware.Group // what stays
	leaving         int
	weight          uint32
	bytes           []byte // the fields that carry the LbEndpoints
	digest          [16]byte
}

// chunkSize is how many endpoints a chunk has on average: encoding a chunk again
// costs some 5 µs for each endpoint, and copying one some 0.3 µs.
const chunkSize = 8

// begins reports whether a chunk begins with addr: one in chunkSize does, evenly also
// where addresses or ports follow each other (Fibonacci hashing).
func begins(addr netip.AddrPort) bool {
	const golden = 0x9e3779b97f4a7c15 // 2^64 divided by the golden ratio
	ip := addr.Addr().As16()
	h := (binary.BigEndian.Uint64(ip[:8])*golden + binary.BigEndian.Uint64(ip[8:])) * golden
	return (h>>32+uint64(addr.Port()))*golden < math.MaxUint64/chunkSize
}

// newChunk encodes the first of endpoints.
func newChunk(endpoints []Endpoint, keys Keys) (*chunk, error) {
	c := &chunk{}
	for i, h := range endpoints {
		if i > 0 && begins(h.Addr) {
			break
		}
		b, err := deterministic.Marshal(lbEndpoint(h, keys))
		if err != nil {
			return nil, fmt.Errorf("endpoint %s: %w", h.Addr, err)
		}
		p := c.piece(h.place())
		p.weight += h.Weight
		if !h.Leaving {
			p.Endpoints++
			p.Weight += uint64(h.Weight)
		} else {
			p.leaving++
		}
		p.bytes = append(appendHead(p.bytes, fieldLbEndpoints, len(b)), b...)
		c.size++
	}
	for i := range c.pieces {
		p := &c.pieces[i]
		sum := sha256.Sum256(p.bytes)
		p.bytes, p.digest = slices.Clone(p.bytes), [16]byte(sum[:]) // without what is spare
	}
	return c, nil
}

func (c *chunk) piece(at place) *piece {
	i := slices.IndexFunc(c.pieces, func(p piece) bool { return placeOf(p.Group) == at })
	if i < 0 {
		i, c.pieces = len(c.pieces), append(c.pieces, piece{Group: zoneaware.Group{Locality: at.Locality, Unreached: at.unreached}})
	}
	return &c.pieces[i]
}

// still reports whether c, made of the first of old, is also the chunk that the first of
// endpoints make.
func (c *chunk) still(old, endpoints []Endpoint) bool {
	n := c.size
	return len(endpoints) >= n && slices.EqualFunc(old[:n], endpoints[:n], sameServed) && (len(endpoints) == n || begins(endpoints[n].Addr))
}

// encodeChunks returns the chunks that endpoints make.
func encodeChunks(endpoints []Endpoint, keys Keys, before *Assignment) (chunks []*chunk, err error) {
	var old []Endpoint
	var made []*chunk // of old
	if before != nil {
		old, made = before.Endpoints, before.encoding.chunks
	}
	chunks = make([]*chunk, 0, len(made)+1)
	for len(endpoints) > 0 {
		for len(made) > 0 && old[0].Addr.Compare(endpoints[0].Addr) < 0 {
			old, made = old[made[0].size:], made[1:]
		}
		var c *chunk
		if len(made) > 0 && made[0].still(old, endpoints) {
			c = made[0]
		} else if c, err = newChunk(endpoints, keys); err != nil {
			return nil, err
		}
		chunks, endpoints = append(chunks, c), endpoints[c.size:]
	}
	return chunks, nil
}
