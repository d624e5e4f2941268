package xds

import (
	"bytes"
	"fmt"
	"runtime"
	"slices"
	"strings"
	"testing"

	corev3 "github.com/envoyproxy/go-control-plane/envoy/config/core/v3"
	discoveryv3 "github.com/envoyproxy/go-control-plane/envoy/service/discovery/v3"
	rpcstatus "google.golang.org/genproto/googleapis/rpc/status"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/mem"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/anypb"

	"github.com/rollcall-fleet/rollcall/eds/internal/xds/assignment"
	"github.com/rollcall-fleet/rollcall/eds/internal/xds/ledger"
	"github.com/rollcall-fleet/rollcall/fleet"
	"github.com/rollcall-fleet/rollcall/internal/util/sanitize"
)

// longestNames returns the maximum number of names for a stream, each of the maximum length for a service.
func longestNames() (names []string, versions map[string]string) {
	versions = make(map[string]string, DefaultMaxNames)
	for i := range DefaultMaxNames {
		name := fmt.Sprintf("%0*d", fleet.MaxServiceName, i)
		names = append(names, name)
		versions[name] = strings.Repeat("f", versionAllowance/2)
	}
	return names, versions
}

func TestClientCanReconnectWithTheMaximumNumberOfResourceNames(t *testing.T) {
	t.Parallel()
	s := start(t, Options{MaxNameBytes: DefaultMaxNames * fleet.MaxServiceName})
	s.Update(settled())
	names, versions := longestNames()
	fat := &corev3.Node{Id: "envoy-1"}
	for i := range 500 { // A real Envoy lists hundreds of extensions.
		fat.Extensions = append(fat.Extensions, &corev3.Extension{Name: fmt.Sprintf("envoy.filters.http.number_%d", i), Category: "envoy.filters.http"})
	}
	delta := openDeltaADS(t, s.conn)
	delta.send(&discoveryv3.DeltaDiscoveryRequest{Node: fat, ResourceNamesSubscribe: names, InitialResourceVersions: versions})
	r, err := delta.recv()
	must(t, err)
	if len(r.hosts) != len(names) {
		t.Errorf("delta: %d names are answered, want %d", len(r.hosts), len(names))
	}
	sotw := openADS(t, s.conn)
	sotw.send(&discoveryv3.DiscoveryRequest{Node: fat, ResourceNames: names})
	r, err = sotw.recv()
	must(t, err)
	if len(r.hosts) != len(names) {
		t.Errorf("state of the world: %d names are answered, want %d", len(r.hosts), len(names))
	}
}

func TestTooLargeRequestIsRefused(t *testing.T) {
	s := start(t, Options{MaxNames: 10})
	s.Update(settled())
	c := openADS(t, s.conn)
	c.send(&discoveryv3.DiscoveryRequest{ResourceNames: []string{strings.Repeat("x", maxRequestSize(10, DefaultMaxNameBytes))}})
	expectStreamError(t, c, codes.ResourceExhausted, "larger than max")
}

// Envoy's node description takes 150 KB, and the server needs very little of it.
func TestDecodedNodeKeepsItsIDAndLocalityButDropsUnusedFields(t *testing.T) {
	node := &corev3.Node{Id: "envoy-1", Cluster: "c", Extensions: []*corev3.Extension{{Name: "x"}}, Locality: &corev3.Locality{Region: "eu", Zone: "a"}}
	sotw, delta := new(discoveryv3.DiscoveryRequest), new(discoveryv3.DeltaDiscoveryRequest)
	roundTrip(t, &discoveryv3.DiscoveryRequest{Node: node, VersionInfo: "1", ResourceNames: []string{"a"}}, sotw)
	roundTrip(t, &discoveryv3.DeltaDiscoveryRequest{Node: node, TypeUrl: assignment.TypeURL}, delta)
	for _, got := range []*corev3.Node{sotw.GetNode(), delta.GetNode()} {
		if got.GetId() != "envoy-1" || got.GetLocality().GetRegion() != "eu" || got.GetLocality().GetZone() != "a" || got.GetCluster() != "" || len(got.GetExtensions()) > 0 {
			t.Errorf("the decoded node is %v, want only its ID and locality", got)
		}
	}
	roundTrip(t, &discoveryv3.DiscoveryRequest{Node: &corev3.Node{Id: strings.Repeat("x", 1<<20)}}, sotw)
	if n := len(sotw.GetNode().GetId()); n > maxNameLen {
		t.Errorf("the decoded ID has %d bytes, want at most maxNameLen", n)
	}
	roundTrip(t, &discoveryv3.DiscoveryRequest{Node: &corev3.Node{Locality: &corev3.Locality{Zone: strings.Repeat("x", 1<<20)}}}, sotw)
	if sotw.GetNode().GetLocality() != nil {
		t.Error("a locality of 1 MB was kept, want it dropped")
	}
	roundTrip(t, &discoveryv3.DiscoveryRequest{VersionInfo: "1"}, sotw)
	if sotw.GetNode() != nil {
		t.Error("a request without a node was decoded with one, which makes go-control-plane forget the first node")
	}
}

// roundTrip encodes a message and decodes it with the codec.
func roundTrip(t *testing.T, in, out proto.Message) {
	t.Helper()
	b, err := proto.Marshal(in)
	must(t, err)
	must(t, newCodec(DefaultMaxNames).Unmarshal(mem.BufferSlice{mem.SliceBuffer(b)}, out))
}

// The codec must decode every request that protobuf accepts, with the same result apart from the node and the truncated
// fields.
func FuzzRequestsAreReadAsProtobufWould(f *testing.F) {
	node := &corev3.Node{Id: "a", Cluster: "b", Extensions: []*corev3.Extension{{Name: "c"}}}
	for _, m := range []proto.Message{
		&discoveryv3.DiscoveryRequest{Node: node, VersionInfo: "1", ResourceNames: []string{"x", "y"}, TypeUrl: assignment.TypeURL, ResponseNonce: "2"},
		&discoveryv3.DeltaDiscoveryRequest{Node: node, ResourceNamesSubscribe: []string{"x"}, InitialResourceVersions: map[string]string{"x": "1"}},
	} {
		b, err := proto.Marshal(m)
		if err != nil {
			f.Fatal(err)
		}
		f.Add(b)
		f.Add(append(b, b...))
		f.Add(protowire.AppendBytes(protowire.AppendTag(b, 6, protowire.BytesType), []byte("\b\x03\x12\x01a\x1a\x00")))
		f.Add(b[:len(b)/2])
	}
	f.Fuzz(func(t *testing.T, b []byte) {
		for _, make := range []func() proto.Message{
			func() proto.Message { return new(discoveryv3.DiscoveryRequest) }, func() proto.Message { return new(discoveryv3.DeltaDiscoveryRequest) },
		} {
			got, want := make(), make()
			if err := proto.Unmarshal(b, want); err != nil {
				continue // The codec may accept invalid data in fields that it skips.
			}
			must(t, newCodec(DefaultMaxNames).Unmarshal(mem.BufferSlice{mem.SliceBuffer(b)}, got))
			switch want := want.(type) { // The expected message is truncated in the same way.
			case *discoveryv3.DiscoveryRequest:
				truncateRequest(want)
				want.ErrorDetail, want.ResourceLocators = keptErrorDetail(want.GetErrorDetail()), nil
			case *discoveryv3.DeltaDiscoveryRequest:
				truncateDeltaRequest(want)
				want.ErrorDetail, want.ResourceLocatorsSubscribe, want.ResourceLocatorsUnsubscribe = keptErrorDetail(want.GetErrorDetail()), nil, nil
			}
			if gotID, wantID := idOf(got), sanitize.Shorten(idOf(want), maxNameLen); gotID != wantID {
				t.Errorf("the id is %q, want %q", gotID, wantID)
			}
			if !proto.Equal(withoutNode(got), withoutNode(want)) {
				t.Errorf("read %v, want %v", got, want)
			}
		}
	})
}

// keptErrorDetail returns the part of an error detail that the codec keeps.
func keptErrorDetail(d *rpcstatus.Status) *rpcstatus.Status {
	if d == nil {
		return nil
	}
	return &rpcstatus.Status{Code: d.Code, Message: sanitize.Clip(extractReason(d.Message), ledger.MaxDetail)}
}

// An empty message takes 2 bytes on the wire and 100 in memory.
func TestDecodingARequestAllocatesAtMostTwiceItsSize(t *testing.T) {
	const n = 500_000
	field := func(num protowire.Number, content []byte) []byte {
		return protowire.AppendBytes(protowire.AppendTag(nil, num, protowire.BytesType), content)
	}
	repeated := func(num protowire.Number) []byte { return bytes.Repeat(field(num, nil), n) }
	for name, tt := range map[string]struct {
		into    proto.Message
		request []byte
	}{
		"details":           {&discoveryv3.DiscoveryRequest{}, field(6, repeated(3))},
		"details in delta":  {&discoveryv3.DeltaDiscoveryRequest{}, field(7, repeated(3))},
		"locators":          {&discoveryv3.DiscoveryRequest{}, repeated(7)},
		"locators in delta": {&discoveryv3.DeltaDiscoveryRequest{}, repeated(9)},
		"names":             {&discoveryv3.DiscoveryRequest{}, repeated(3)},
		"names in delta":    {&discoveryv3.DeltaDiscoveryRequest{}, slices.Concat(repeated(3), repeated(4))},
		"broken at its end": {&discoveryv3.DiscoveryRequest{}, append(field(6, repeated(3)), 0xff)},
	} {
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		err := newCodec(10).Unmarshal(mem.BufferSlice{mem.SliceBuffer(tt.request)}, tt.into)
		runtime.ReadMemStats(&after)
		if broken := name == "broken at its end"; broken != (err != nil) {
			t.Errorf("%s: got the error %v, want an error only for the broken request", name, err)
		}
		if got := after.TotalAlloc - before.TotalAlloc; got > 2*uint64(len(tt.request)) {
			t.Errorf("%s: allocated %d bytes for a request of %d, want at most twice as many",
				name, got, len(tt.request))
		}
	}
}

// The limit is needed because a wildcard client gets a response for every name that it unsubscribes from.
func TestNumberAndSizeOfUnsubscribedNamesAreLimited(t *testing.T) {
	s := start(t, Options{MaxNames: 10, MaxNameBytes: 100})
	s.Update(settled())
	for what, names := range map[string][]string{"too many": make([]string, 11), "too long": {strings.Repeat("x", 101)}} {
		c := openDeltaADS(t, s.conn)
		c.send(&discoveryv3.DeltaDiscoveryRequest{ResourceNamesSubscribe: []string{"*"}})
		if _, err := c.recv(); err != nil {
			t.Fatal(err)
		}
		c.send(&discoveryv3.DeltaDiscoveryRequest{ResourceNamesUnsubscribe: names})
		if _, err := c.recv(); status.Code(err) != codes.InvalidArgument {
			t.Errorf("%s: got %v, want InvalidArgument", what, err)
		}
	}
}

func TestOversizedRequestFieldsAreTruncated(t *testing.T) {
	long := strings.Repeat("ü", 10_000)
	sotw, delta := new(discoveryv3.DiscoveryRequest), new(discoveryv3.DeltaDiscoveryRequest)
	detail := &rpcstatus.Status{Code: 3, Message: long, Details: []*anypb.Any{{TypeUrl: long}}}
	roundTrip(t, &discoveryv3.DiscoveryRequest{VersionInfo: long, ResponseNonce: long, TypeUrl: long, ErrorDetail: detail}, sotw)
	roundTrip(t, &discoveryv3.DeltaDiscoveryRequest{ResponseNonce: long, TypeUrl: long, ErrorDetail: detail, InitialResourceVersions: map[string]string{"x": long}}, delta)
	for _, m := range []proto.Message{sotw, delta} {
		if n := proto.Size(m); n > 4000 {
			t.Errorf("the decoded request has %d bytes, want at most 4000", n)
		}
	}
	if sotw.GetErrorDetail() == nil || delta.GetErrorDetail() == nil || len(delta.GetInitialResourceVersions()) != 1 {
		t.Error("the error detail or the initial versions were dropped, want them truncated")
	}
	m := &discoveryv3.DiscoveryRequest{VersionInfo: "1"}
	m.ProtoReflect().SetUnknown(protowire.AppendTag(nil, 1000, protowire.BytesType))
	truncateRequest(m)
	if len(m.ProtoReflect().GetUnknown()) > 0 {
		t.Error("unknown fields were kept, want them dropped")
	}
}

func idOf(m proto.Message) string { return m.(interface{ GetNode() *corev3.Node }).GetNode().GetId() }

// withoutNode removes the node from a request.
func withoutNode(m proto.Message) proto.Message {
	r := m.ProtoReflect()
	r.Clear(r.Descriptor().Fields().ByName("node"))
	return m
}

// gRPC's own pool would use a 1 MB buffer for an Envoy's first request, and all Envoys may reconnect at once.
func TestRequestBufferIsProportionalToTheRequestSize(t *testing.T) {
	for size := 8 << 10; size <= 1<<20; size += 4 << 10 {
		if got := cap(*newCodec(DefaultMaxNames).requestPool.Get(size)); got > 64<<10 && got >= 2*size {
			t.Fatalf("a request of %d bytes got a buffer of %d, want less than twice its size", size, got)
		}
	}
}
