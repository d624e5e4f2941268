package xds

import (
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	"github.com/rollcall-fleet/rollcall/fleet"
	"github.com/rollcall-fleet/rollcall/internal/limit/fairsem"
)

// gRPC keeps a stream's headers in memory for as long as the stream is open. The limit per header list multiplied by
// the limit on streams would allow gigabytes, so all header lists also share a total budget.
const (
	freeHeaderBytes     = 2 << 10  // Bytes per stream that are not charged. Envoy sends less than this.
	maxTotalHeaderBytes = 64 << 20 // Total bytes that all streams may use beyond their free allowance.
	headerFieldOverhead = 64       // Memory that a header field uses in addition to its text, in bytes.
	maxHeaderWaiters    = 10_000   // Limits concurrent requests to the budget. None of them actually waits.
)

// limitHeaders returns an interceptor that rejects streams whose headers do not fit in the budget.
func (s *Server) limitHeaders() grpc.StreamServerInterceptor {
	budget := fairsem.New(fairsem.Options{Total: maxTotalHeaderBytes, MaxWaiters: maxHeaderWaiters})
	return func(srv any, stream grpc.ServerStream, _ *grpc.StreamServerInfo, handler grpc.StreamHandler) error {
		size := headerSize(stream) - freeHeaderBytes
		if size <= 0 {
			return handler(srv, stream)
		}
		address, _ := peerOf(stream.Context())
		from := fleet.PartyOf(address)
		if budget.Acquire(stream.Context(), from, size) != nil {
			s.opts.Refused(refusedMemoryLimit)
			return status.Errorf(codes.ResourceExhausted,
				"stream headers are using too much memory: send less than %d bytes of headers", freeHeaderBytes)
		}
		defer budget.Release(from, size)
		return handler(srv, stream)
	}
}

// headerSize estimates the memory that a stream's headers use, in bytes.
func headerSize(stream grpc.ServerStream) (n int64) {
	fields, _ := metadata.FromIncomingContext(stream.Context())
	for name, values := range fields {
		n += int64(len(name)) + headerFieldOverhead
		for _, v := range values {
			n += int64(len(v)) + headerFieldOverhead
		}
	}
	return n
}
