package xds

import (
	"strings"
	"testing"

	discoveryv3 "github.com/envoyproxy/go-control-plane/envoy/service/discovery/v3"
	"google.golang.org/grpc/codes"
	grpcencoding "google.golang.org/grpc/encoding"
	healthv1 "google.golang.org/grpc/health/grpc_health_v1"
	grpcmetadata "google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	"github.com/rollcall-fleet/rollcall/eds/internal/xds/assignment"
)

func TestNumberOfHealthWatchStreamsIsLimited(t *testing.T) {
	s := start(t, Options{MaxStreams: 2 * maxAuxiliaryStreams})
	s.Update(settled())
	client, in := healthv1.NewHealthClient(s.conn), 0
	for range maxAuxiliaryStreams + 10 {
		stream, err := client.Watch(t.Context(), &healthv1.HealthCheckRequest{})
		must(t, err)
		switch _, err = stream.Recv(); status.Code(err) {
		case codes.OK:
			in++
		case codes.ResourceExhausted:
		default:
			t.Fatal(err)
		}
	}
	if in != maxAuxiliaryStreams {
		t.Errorf("%d health streams are open, want %d", in, maxAuxiliaryStreams)
	}
	c := openADS(t, s.conn)
	c.send(&discoveryv3.DiscoveryRequest{TypeUrl: assignment.TypeURL, ResourceNames: []string{"a"}})
	_, err := c.recv()
	must(t, err)
}

// A compressed message can be small on the wire and huge in memory. gRPC can use only the decompressors that are linked
// into the binary.
func TestGRPCServerHasNoDecompressorRegistered(t *testing.T) {
	for _, name := range []string{"gzip", "zstd", "snappy", "deflate"} {
		if grpcencoding.GetCompressor(name) != nil {
			t.Errorf("the %s decompressor is registered, want none", name)
		}
	}
}

func TestOversizedHeadersAndTypeURLsAreRejected(t *testing.T) {
	s := start(t, Options{})
	s.Update(settled())
	long, err := discoveryv3.NewAggregatedDiscoveryServiceClient(s.conn).StreamAggregatedResources(t.Context())
	must(t, err)
	must(t, long.Send(&discoveryv3.DiscoveryRequest{TypeUrl: strings.Repeat("x", maxTypeURL+1)}))
	if _, err := long.Recv(); status.Code(err) != codes.InvalidArgument || !strings.Contains(err.Error(), "type URL") {
		t.Errorf("an overlong type URL got %v, want InvalidArgument that mentions the type URL", err)
	}
	ctx := grpcmetadata.AppendToOutgoingContext(t.Context(), "x-large", strings.Repeat("x", maxHeaderBytes+1))
	stream, err := discoveryv3.NewAggregatedDiscoveryServiceClient(s.conn).StreamAggregatedResources(ctx)
	if err == nil {
		_, err = stream.Recv()
	}
	if err == nil {
		t.Error("a stream with oversized headers got a response, want an error")
	}
}

func TestTotalSizeOfSubscribedNamesIsLimited(t *testing.T) {
	s := start(t, Options{MaxNameBytes: 1000})
	s.Update(settled())
	sotw := openADS(t, s.conn)
	sotw.send(&discoveryv3.DiscoveryRequest{TypeUrl: assignment.TypeURL, ResourceNames: []string{strings.Repeat("x", 600), strings.Repeat("y", 600)}})
	expectStreamError(t, sotw, codes.InvalidArgument, "names of 1200 bytes")
	delta := openDeltaADS(t, s.conn)
	delta.send(&discoveryv3.DeltaDiscoveryRequest{TypeUrl: assignment.TypeURL, ResourceNamesSubscribe: []string{strings.Repeat("x", 600)}})
	_, err := delta.recv()
	must(t, err)
	delta.send(&discoveryv3.DeltaDiscoveryRequest{TypeUrl: assignment.TypeURL, ResourceNamesSubscribe: []string{strings.Repeat("y", 600)}})
	expectStreamError(t, delta, codes.InvalidArgument, "names of 1200 bytes")
}
