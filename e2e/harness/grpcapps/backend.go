package grpcapps

import (
	"context"
	"net"

	"google.golang.org/grpc"
	"google.golang.org/grpc/health"
	healthv1 "google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/metadata"

	"github.com/rollcall-fleet/rollcall/e2e/harness"
	"github.com/rollcall-fleet/rollcall/e2e/harness/must"
)

// StartBackend starts a [NewServer] on loopback, and returns its address. It does not register the server.
func StartBackend(h *harness.Fleet, options ...grpc.ServerOption) string {
	h.T.Helper()
	lis := must.Get(net.Listen("tcp", "127.0.0.1:0"))(h.T)
	server := NewServer(lis.Addr().String(), options...)
	go func() { _ = server.Serve(lis) }()
	h.T.Cleanup(server.Stop)
	return lis.Addr().String()
}

// NewServer returns a gRPC server that sends addr in a header of each response.
func NewServer(addr string, more ...grpc.ServerOption) *grpc.Server {
	addHeader := func(ctx context.Context, req any, _ *grpc.UnaryServerInfo, next grpc.UnaryHandler) (any, error) {
		_ = grpc.SetHeader(ctx, metadata.Pairs("backend", addr))
		return next(ctx, req)
	}
	server := grpc.NewServer(append(more, grpc.UnaryInterceptor(addHeader))...)
	healthv1.RegisterHealthServer(server, health.NewServer())
	return server
}
