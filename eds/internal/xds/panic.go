package xds

import (
	"context"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/rollcall-fleet/rollcall/internal/util/panics"
)

// errPanicked closes a stream whose handler panicked. The client then reconnects.
var errPanicked = status.Error(codes.Internal, "internal error: see this EDS server's log for the cause")

// recoverStream returns an interceptor that confines a panic to its stream. gRPC would let the panic crash the process.
func recoverStream(c panics.Catcher) grpc.StreamServerInterceptor {
	return func(srv any, stream grpc.ServerStream, _ *grpc.StreamServerInfo, handler grpc.StreamHandler) (err error) {
		defer c.Catch(panics.XDS, func(any) { err = errPanicked })
		return handler(srv, stream)
	}
}

// recoverUnary is like recoverStream, for unary calls.
func recoverUnary(c panics.Catcher) grpc.UnaryServerInterceptor {
	return func(ctx context.Context, req any, _ *grpc.UnaryServerInfo, handler grpc.UnaryHandler) (resp any, err error) {
		defer c.Catch(panics.XDS, func(any) { err = errPanicked })
		return handler(ctx, req)
	}
}
