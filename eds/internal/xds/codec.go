package xds

import (
	"fmt"
	"time"

	discoveryv3 "github.com/envoyproxy/go-control-plane/envoy/service/discovery/v3"
	streamv3 "github.com/envoyproxy/go-control-plane/pkg/server/stream/v3"
	grpcencoding "google.golang.org/grpc/encoding"
	"google.golang.org/grpc/encoding/proto"
	"google.golang.org/grpc/mem"
	"google.golang.org/protobuf/encoding/protowire"

	"github.com/rollcall-fleet/rollcall/eds/internal/xds/assignment"
	"github.com/rollcall-fleet/rollcall/eds/internal/xds/resources"
	"github.com/rollcall-fleet/rollcall/internal/util/panics"
)

// The numbers of the fields that are sent of a response beside its resources, the same in
// a DiscoveryResponse and a DeltaDiscoveryResponse.
const (
	fieldVersion protowire.Number = 1
	fieldTypeURL protowire.Number = 4
	fieldNonce   protowire.Number = 5
)

// framed is a response that is encoded already. Its buffers reference the bytes
// that the assignments share, so that a response costs a stream a few words for
// each resource, for as long as it waits to be sent.
type framed mem.BufferSlice

// frame encodes a response with these resources.
func frame(version, typeURL, nonce string, resources []mem.Buffer) framed {
	head := appendText(nil, fieldVersion, version)
	tail := appendText(appendText(nil, fieldTypeURL, typeURL), fieldNonce, nonce)
	out := make(framed, 0, len(resources)+2)
	out = append(out, mem.SliceBuffer(head))
	out = append(out, resources...)
	return append(out, mem.SliceBuffer(tail))
}

// appendText appends a field with a text; protobuf leaves out an empty one.
func appendText(b []byte, num protowire.Number, s string) []byte {
	if s == "" {
		return b
	}
	return protowire.AppendString(protowire.AppendTag(b, num, protowire.BytesType), s)
}

// codec is gRPC's own, except for framed responses and for requests: see requestReader.
type codec struct {
	grpcencoding.CodecV2
	names    int // of a request
	requests mem.BufferPool
}

// newCodec reads requests with at most so many names, which are put together in buffers of
// its own: an Envoy's first one has 50 KB, for which gRPC's pool has nothing between 32 KB
// and 1 MB.
func newCodec(names int) codec {
	return codec{grpcencoding.GetCodecV2(proto.Name), names, mem.NewTieredBufferPool(4<<10, 64<<10, 128<<10, 256<<10, 512<<10, 1<<20)}
}

// Marshal returns the bytes of v, which is not to be written to meanwhile.
func (c codec) Marshal(v any) (mem.BufferSlice, error) {
	if f, ok := v.(framed); ok {
		return mem.BufferSlice(f), nil
	}
	return c.CodecV2.Marshal(v)
}

// unread is a message that its receiver reads later, and frees.
type unread struct{ mem.Buffer }

// Unmarshal reads data into v.
func (c codec) Unmarshal(data mem.BufferSlice, v any) error {
	if later, ok := v.(*unread); ok {
		later.Buffer = data.MaterializeToBuffer(c.requests)
		return nil
	}
	read := requestReader(v, c.names)
	if read == nil {
		return c.CodecV2.Unmarshal(data, v)
	}
	b := data.MaterializeToBuffer(c.requests)
	defer b.Free()
	if err := read(b.ReadOnlyData()); err != nil {
		return fmt.Errorf("read a request: %w", err)
	}
	return nil
}

// resources takes what was collected, in the form of one kind of response.
func (s *stream) resources(typeURL string, form func(*assignment.Assignment) mem.BufferSlice) []mem.Buffer {
	if isRouted(typeURL) {
		defer func() { s.other.carrying = nil }()
		return s.other.carrying
	}
	fields := make([]mem.Buffer, 0, len(s.pushing.Assignments))
	for _, a := range s.pushing.Assignments {
		fields = append(fields, form(a)...)
	}
	s.pushing, s.sentAt, s.size = resources.Push{}, time.Now(), mem.BufferSlice(fields).Len()
	return fields
}

// send sends a response, and counts it.
func (s *stream) send(over interface{ SendMsg(any) error }, f framed) error {
	size := mem.BufferSlice(f).Len() // before gRPC frees it
	err := over.SendMsg(f)
	if err == nil {
		s.server.pushed.add(size)
	}
	return err
}

// sotwStream sends the resources that its stream collected in place of those in
// go-control-plane's message, and takes the other fields from that.
type sotwStream struct {
	streamv3.Stream
	stream *stream
}

// Send sends a response.
func (s sotwStream) Send(resp *discoveryv3.DiscoveryResponse) error {
	if !served(resp.GetTypeUrl()) { // it is complete
		return s.Stream.Send(resp)
	}
	form := (*assignment.Assignment).Sotw
	switch {
	case s.stream.java:
		form = (*assignment.Assignment).GRPCJava
	case s.stream.grpc:
		form = (*assignment.Assignment).GRPC
	}
	resources := s.stream.resources(resp.GetTypeUrl(), form)
	return s.stream.send(s.Stream, frame(resp.GetVersionInfo(), resp.GetTypeUrl(), resp.GetNonce(), resources))
}

// Recv receives a request, on a goroutine of go-control-plane's.
func (s sotwStream) Recv() (req *discoveryv3.DiscoveryRequest, err error) {
	defer s.stream.server.opts.Panics.Catch(panics.XDS, func(any) { err = errPanicked })
	req, err = s.Stream.Recv()
	s.stream.received(err)
	return req, err
}

// deltaStream is sotwStream for delta.
type deltaStream struct {
	streamv3.DeltaStream
	stream *stream
}

// Send sends a response.
func (s deltaStream) Send(resp *discoveryv3.DeltaDiscoveryResponse) error {
	if !served(resp.GetTypeUrl()) { // it is complete
		return s.DeltaStream.Send(resp)
	}
	resources := s.stream.resources(resp.GetTypeUrl(), (*assignment.Assignment).Delta)
	return s.stream.send(s.DeltaStream, frame(resp.GetSystemVersionInfo(), resp.GetTypeUrl(), resp.GetNonce(), resources))
}

// Recv receives a request.
func (s deltaStream) Recv() (req *discoveryv3.DeltaDiscoveryRequest, err error) {
	defer s.stream.server.opts.Panics.Catch(panics.XDS, func(any) { err = errPanicked })
	req, err = s.DeltaStream.Recv()
	s.stream.received(err)
	return req, err
}
