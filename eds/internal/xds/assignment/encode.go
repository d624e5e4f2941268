package assignment

import (
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"slices"
	"unicode/utf8"

	corev3 "github.com/envoyproxy/go-control-plane/envoy/config/core/v3"
	endpointv3 "github.com/envoyproxy/go-control-plane/envoy/config/endpoint/v3"
	typev3 "github.com/envoyproxy/go-control-plane/envoy/type/v3"
	"google.golang.org/grpc/mem"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/wrapperspb"

	"github.com/rollcall-fleet/rollcall/eds/internal/override/split"
	"github.com/rollcall-fleet/rollcall/eds/internal/override/zoneaware"
	"github.com/rollcall-fleet/rollcall/fleet"
)

// Numbers of the protobuf fields that this package writes by hand, taken from the .proto files.
const (
	fieldClusterName protowire.Number = 1 // In ClusterLoadAssignment.
	fieldEndpoints   protowire.Number = 2
	fieldLbEndpoints protowire.Number = 2 // In LocalityLbEndpoints.
	fieldAnyType     protowire.Number = 1 // In Any.
	fieldAnyValue    protowire.Number = 2
	fieldRevision    protowire.Number = 1 // In Resource.
	fieldResource    protowire.Number = 2
	fieldName        protowire.Number = 3
	fieldResources   protowire.Number = 2 // In DiscoveryResponse and DeltaDiscoveryResponse.
)

var deterministic = proto.MarshalOptions{Deterministic: true}

// encoding holds the encoded bytes of an assignment, which all streams and REST polls share.
type encoding struct {
	version    string          // Derived only from the content, so EDS servers with the same endpoints agree on it.
	value      mem.BufferSlice // The encoded ClusterLoadAssignment.
	chunks     []*chunk
	localities []*locality // Sorted by localityKey.
	policy     []byte      // The encoded policy field.

	// delta is a complete "resources" field of a DeltaDiscoveryResponse, and sotw is the same for a DiscoveryResponse.
	// sotw can be a subslice of delta because Resource.resource has the same field number as
	// DiscoveryResponse.resources.
	delta, sotw mem.BufferSlice
}

// encode builds the encoding of the assignment. The endpoints must come from ValidEndpoints and be sorted by address.
// Unchanged chunks are reused from previous, which must be nil or already encoded.
func (a *Assignment) encode(before *Assignment) (*encoding, error) {
	name := a.Name
	if !utf8.ValidString(name) {
		return nil, fmt.Errorf("encode the assignment of %q: the name is not UTF-8", name)
	}
	chunks, err := encodeChunks(a.Endpoints, a.Keys, before)
	if err != nil {
		return nil, fmt.Errorf("encode the assignment of %q: %w", name, err)
	}
	return a.encodeOf(chunks, countStaying(a.Endpoints))
}

// encodeFromChunks builds the encoding from endpoints that are already encoded. endpointCount is the size of the
// service as the version reports it.
func (a *Assignment) encodeOf(chunks []*chunk, endpoints int) (*encoding, error) {
	name := a.Name
	groups, err := group(chunks)
	if err != nil {
		return nil, fmt.Errorf("encode the assignment of %q: %w", name, err)
	}
	e := &encoding{chunks: chunks, localities: groups}
	if e.policy, err = deterministic.Marshal(&endpointv3.ClusterLoadAssignment{Policy: policy(a.Dropped)}); err != nil {
		return nil, fmt.Errorf("encode the assignment of %q: %w", name, err)
	}
	e.version = makeVersion(endpoints, contentDigest(name, groups, e.policy))
	e.write(name)
	return e, nil
}

// locality holds the encoded endpoints of one locality in an assignment.
type locality struct {
	zoneaware.Group // Counts only the endpoints that are not leaving.
	leaving         int
	weight          uint32
	head, tail      []byte   // The encoded fields that precede and follow the endpoints.
	pieces          []*piece // Nil once the endpoints have been written.
	endpoints       []byte   // The written endpoints, which zone views share.
	size            int      // Size of the encoded endpoints in bytes.
}

// groupByLocality regroups the pieces of the chunks by locality. Endpoints keep their order within each locality.
func group(chunks []*chunk) ([]*locality, error) {
	var groups []*locality
	found := make(map[place]*locality)
	var l *locality
	for _, c := range chunks {
		for i := range c.pieces {
			p := &c.pieces[i]
			if at := placeOf(p.Group); l == nil || placeOf(l.Group) != at {
				if l = found[at]; l == nil {
					l = &locality{Group: zoneaware.Group{Locality: p.Locality, Unreached: p.Unreached}}
					found[at] = l
					groups = append(groups, l)
				}
			}
			l.weight += p.weight
			l.Endpoints += p.Endpoints
			l.Weight += p.Weight
			l.leaving += p.leaving
			l.pieces = append(l.pieces, p)
			l.size += len(p.bytes)
		}
	}
	slices.SortFunc(groups, func(a, b *locality) int { return placeOf(a.Group).compare(placeOf(b.Group)) })
	for _, g := range groups {
		if err := g.frame(zoneaware.Place{Weight: g.weight}); err != nil {
			return nil, err
		}
	}
	return groups, nil
}

// write produces the same bytes as protobuf's deterministic encoding of the assignment, wrapped in the response field
// that carries it. Everything goes into one buffer, except that endpoints that have already been written elsewhere are
// referenced instead of copied.
func (e *encoding) write(name string) {
	size, shared := sizeOf(fieldClusterName, len(name))+len(e.policy), 0
	for _, l := range e.localities {
		size += sizeOf(fieldEndpoints, len(l.head)+l.size+len(l.tail))
		shared += len(l.endpoints)
	}
	anySize := sizeOf(fieldAnyType, len(TypeURL)) + sizeOf(fieldAnyValue, size)
	resource := sizeOf(fieldRevision, len(e.version)) + sizeOf(fieldResource, anySize) + sizeOf(fieldName, len(name))
	b := make([]byte, 0, sizeOf(fieldResources, resource)-shared)

	b = appendHead(b, fieldResources, resource)
	b = appendString(b, fieldRevision, e.version)
	sotw := len(b)
	b = appendHead(b, fieldResource, anySize)
	b = appendString(b, fieldAnyType, TypeURL)
	if size > 0 {
		b = appendHead(b, fieldAnyValue, size)
	}
	value := len(b)
	b = appendString(b, fieldClusterName, name)
	for _, l := range e.localities {
		b = append(appendHead(b, fieldEndpoints, len(l.head)+l.size+len(l.tail)), l.head...)
		if l.endpoints == nil {
			b = l.write(b)
		} else {
			e.delta = append(e.delta, mem.SliceBuffer(b), mem.SliceBuffer(l.endpoints))
			b = b[len(b):]
		}
		b = append(b, l.tail...)
	}
	b = append(b, e.policy...)
	b = appendString(b, fieldName, name)
	e.delta = append(e.delta, mem.SliceBuffer(b))
	e.sotw, e.value = within(e.delta, sotw, sizeOf(fieldName, len(name))), within(e.delta, value, sizeOf(fieldName, len(name)))
}

// write appends the locality's endpoints to b, and keeps a reference to them so that views can share the bytes.
func (l *locality) write(b []byte) []byte {
	from := len(b)
	for _, p := range l.pieces {
		b = append(b, p.bytes...)
	}
	l.pieces, l.endpoints = nil, b[from:len(b):len(b)]
	return b
}

// trimBuffers returns buffers without the first prefix bytes of the first buffer and the last suffix bytes of the last
// buffer.
func within(buffers mem.BufferSlice, before, after int) mem.BufferSlice {
	some := slices.Clone(buffers)
	some[0] = mem.SliceBuffer(some[0].ReadOnlyData()[before:])
	last := some[len(some)-1].ReadOnlyData()
	some[len(some)-1] = mem.SliceBuffer(last[:len(last)-after])
	return some
}

// encodeHeadAndTail encodes the fields that precede and follow the endpoints of a locality. Outside zone views, the
// locality's weight is the sum of its endpoints' weights. A weight is always set because Envoy's locality-weighted load
// balancing and gRPC's xDS client send no traffic to a locality without one. Other clients ignore it.
func (l *locality) frame(at zoneaware.Place) (err error) {
	var before endpointv3.LocalityLbEndpoints
	if l.Locality != (fleet.Locality{}) {
		before.Locality = &corev3.Locality{Region: l.Region, Zone: l.Zone}
	}
	if l.head, err = deterministic.Marshal(&before); err != nil {
		return err
	}
	l.tail, err = deterministic.Marshal(&endpointv3.LocalityLbEndpoints{LoadBalancingWeight: wrapperspb.UInt32(at.Weight), Priority: at.Priority})
	return err
}

// fieldSize returns the encoded size of a field with n bytes of content. Like protobuf, it omits an empty field.
func sizeOf(num protowire.Number, n int) int {
	if n == 0 {
		return 0
	}
	return protowire.SizeTag(num) + protowire.SizeBytes(n)
}

// appendFieldHeader appends the tag and length of a length-delimited protobuf field with n bytes of content.
func appendHead(b []byte, num protowire.Number, n int) []byte {
	return protowire.AppendVarint(protowire.AppendTag(b, num, protowire.BytesType), uint64(n))
}

func appendString(b []byte, num protowire.Number, s string) []byte {
	if s == "" {
		return b
	}
	return append(appendHead(b, num, len(s)), s...)
}

// contentDigest hashes an assignment from the digests of its pieces, so that a change to one endpoint does not require
// reading all of them. This works because equal content is always split into equal pieces.
func contentDigest(name string, groups []*locality, policy []byte) string {
	b := appendDigest(nil, appendString(nil, fieldClusterName, name))
	for _, g := range groups {
		b = appendDigest(b, g.head)
		for _, p := range g.pieces {
			b = append(b, p.digest[:]...)
		}
	}
	return digestOf(append(b, policy...))
}

// dropPolicy returns a policy that makes clients drop a share of their requests, or nil if the share is zero.
//
// Envoy accepts only one drop category, and applies a new share only if something else changes too (seen with 1.40).
// Each share therefore gets a different overprovisioning factor. The factor is so large that it never moves requests
// away from a priority with healthy endpoints, and gRPC clients ignore it.
//
// endpoint_stale_after is deliberately unset, because Envoy would remove all endpoints of a service that receives no
// updates.
func policy(dropped split.Share) *endpointv3.ClusterLoadAssignment_Policy {
	if dropped == 0 {
		return nil
	}
	const large = 1000
	return &endpointv3.ClusterLoadAssignment_Policy{OverprovisioningFactor: wrapperspb.UInt32(large + uint32(dropped)), DropOverloads: []*endpointv3.ClusterLoadAssignment_Policy_DropOverload{{
		Category:       "split",
		DropPercentage: &typev3.FractionalPercent{Numerator: uint32(dropped) * 10, Denominator: typev3.FractionalPercent_MILLION},
	}}}
}

// countStaying returns the number of endpoints that are not leaving.
func countStaying(endpoints []Endpoint) (n int) {
	for _, h := range endpoints {
		if !h.Leaving {
			n++
		}
	}
	return n
}

func appendDigest(to, of []byte) []byte {
	sum := sha256.Sum256(of)
	return append(to, sum[:]...)
}

// shortDigest returns the first 64 bits of the SHA-256 of b, in hexadecimal.
func digestOf(b []byte) string {
	sum := sha256.Sum256(b)
	return hex.EncodeToString(sum[:8])
}
