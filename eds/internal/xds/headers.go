package xds

import (
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	"github.com/rollcall-fleet/rollcall/fleet"
	"github.com/rollcall-fleet/rollcall/internal/limit/fairsem"
)

// gRPC keeps the header fields of a stream in memory for as long as it is open. The bounds of
// one header list and of the streams multiply to gigabytes, so the lists have one together.
const (
	freeHeaders   = 2 << 10  // bytes of each stream that do not count: Envoy sends less
	allHeaders    = 64 << 20 // bytes of all streams beyond that
	headerField   = 64       // bytes that a field takes beside its text
	headerWaiters = 10_000   // who asks at the same moment: none waits
)

// boundHeaders refuses streams whose header fields find no room.
func (s *Server) boundHeaders() grpc.StreamServerInterceptor {
	room := fairsem.New(fairsem.Options{Total: allHeaders, Waiting: headerWaiters})
	return func(srv any, stream grpc.ServerStream, _ *grpc.StreamServerInfo, handler grpc.StreamHandler) error {
		size := headerSize(stream) - freeHeaders
		if size <= 0 {
			return handler(srv, stream)
		}
		address, _ := peerOf(stream.Context())
		from := fleet.PartyOf(address)
		if room.Take(stream.Context(), from, size) != nil {
			s.opts.Refused(refusedBytes)
			return status.Errorf(codes.ResourceExhausted, "the header fields of all streams take too much: send less than %d bytes", freeHeaders)
		}
		defer room.Give(from, size)
		return handler(srv, stream)
	}
}

// headerSize is what the header fields of a stream take in memory, in bytes.
func headerSize(stream grpc.ServerStream) (n int64) {
	fields, _ := metadata.FromIncomingContext(stream.Context())
	for name, values := range fields {
		n += int64(len(name)) + headerField
		for _, v := range values {
			n += int64(len(v)) + headerField
		}
	}
	return n
}
