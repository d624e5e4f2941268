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

// The numbers of the fields that are written here, from their .proto files.
const (
	fieldClusterName protowire.Number = 1 // of ClusterLoadAssignment
	fieldEndpoints   protowire.Number = 2
	fieldLbEndpoints protowire.Number = 2 // of LocalityLbEndpoints
	fieldAnyType     protowire.Number = 1 // of Any
	fieldAnyValue    protowire.Number = 2
	fieldRevision    protowire.Number = 1 // of Resource: its version
	fieldResource    protowire.Number = 2
	fieldName        protowire.Number = 3
	fieldResources   protowire.Number = 2 // of both kinds of response
)

var deterministic = proto.MarshalOptions{Deterministic: true}

// encoding is the bytes of an assignment, shared by every stream and every poll.
type encoding struct {
	version    string          // derived from the content alone: equal on every EDS server with the same fleet
	value      mem.BufferSlice // the ClusterLoadAssignment
	chunks     []*chunk
	localities []*locality // sorted
	policy     []byte      // the field that carries it

	// delta is a whole field "resources" of a DeltaDiscoveryResponse. A part of it,
	// sotw, is that of a DiscoveryResponse: the field "resource" of a Resource has the
	// same number.
	delta, sotw mem.BufferSlice
}

// encode builds and encodes the assignment. The endpoints must have passed sift and be
// sorted by address. What did not change since before, which may be nil and is encoded,
// is not encoded again.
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

// encodeOf is encode where the endpoints are encoded. The version says that the service has so many.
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

// locality is what an assignment has of one locality.
type locality struct {
	zoneaware.Group // what stays
	leaving         int
	weight          uint32
	head, tail      []byte   // what stands before and after the endpoints
	pieces          []*piece // until the endpoints are written
	endpoints       []byte   // written; views share them
	size            int      // of the endpoints
}

// group sorts what chunks have into localities; within each it stays in order.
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

// write writes the assignment as protobuf's deterministic encoding would, inside the
// field that carries it: all in one buffer, but for endpoints that are written already.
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

// write appends the endpoints to b, and keeps where they are.
func (l *locality) write(b []byte) []byte {
	from := len(b)
	for _, p := range l.pieces {
		b = append(b, p.bytes...)
	}
	l.pieces, l.endpoints = nil, b[from:len(b):len(b)]
	return b
}

// within returns what buffers have but for so many bytes of the first one and of the last one.
func within(buffers mem.BufferSlice, before, after int) mem.BufferSlice {
	some := slices.Clone(buffers)
	some[0] = mem.SliceBuffer(some[0].ReadOnlyData()[before:])
	last := some[len(some)-1].ReadOnlyData()
	some[len(some)-1] = mem.SliceBuffer(last[:len(last)-after])
	return some
}

// frame encodes what stands before and after the endpoints of a locality. Without a place
// of its own it is weighed by the sum of its endpoints: Envoy's locality-weighted load balancing
// and gRPC's own xDS client send nothing to a locality without a weight; other
// clients ignore it.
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

// sizeOf is the size of a field of n bytes. An empty string is left out, as
// protobuf does.
func sizeOf(num protowire.Number, n int) int {
	if n == 0 {
		return 0
	}
	return protowire.SizeTag(num) + protowire.SizeBytes(n)
}

func appendHead(b []byte, num protowire.Number, n int) []byte {
	return protowire.AppendVarint(protowire.AppendTag(b, num, protowire.BytesType), uint64(n))
}

func appendString(b []byte, num protowire.Number, s string) []byte {
	if s == "" {
		return b
	}
	return append(appendHead(b, num, len(s)), s...)
}

// contentDigest identifies content by the digests of its pieces, so that a change of one
// endpoint does not require reading all of them. Equal content has equal pieces.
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

// policy has clients drop a share of the requests; nil for none. Envoy takes one category, and a new share
// only with another change (seen with 1.40): the overprovisioning factor is one for each share. So
// large it never moves requests from a priority that has healthy endpoints, and gRPC clients ignore it.
// There is no endpoint_stale_after: without news of a service Envoy would remove all its endpoints.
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

// countStaying counts the endpoints that are not leaving.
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

// digestOf identifies content by 64 bits of its SHA-256.
func digestOf(b []byte) string {
	sum := sha256.Sum256(b)
	return hex.EncodeToString(sum[:8])
}
