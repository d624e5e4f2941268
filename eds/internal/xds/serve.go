package xds

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"sync"
	"time"

	loadstatsv3 "github.com/envoyproxy/go-control-plane/envoy/service/load_stats/v3"
	"github.com/envoyproxy/go-control-plane/pkg/server/delta/v3"
	"github.com/envoyproxy/go-control-plane/pkg/server/sotw/v3"
	streamv3 "github.com/envoyproxy/go-control-plane/pkg/server/stream/v3"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/credentials/insecure"
	healthv1 "google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/keepalive"
	"google.golang.org/grpc/reflection"
	"google.golang.org/grpc/status"

	"github.com/rollcall-fleet/rollcall/eds/internal/xds/ledger"
	"github.com/rollcall-fleet/rollcall/fleet"
	"github.com/rollcall-fleet/rollcall/internal/certs"
	"github.com/rollcall-fleet/rollcall/internal/limit/fairsem"
)

// Settings of the gRPC server. Sizes are in bytes.
const (
	// Per connection. It is small because requests are small and there are many Envoys.
	readBufferSize = 4 << 10
	// Per connection being written to. A change is written to all connections at once. The size is a compromise: with
	// 8 KB a new service is sent faster, but a large service takes nearly twice as long.
	writeBufferSize = 16 << 10
	streamWindow    = 256 << 10 // Flow control window of a stream. It fits an Envoy's first request.
	connWindow      = 16 << 20  // Flow control window of a connection.
	// Stop waits for handshakes, so this also limits how long Serve takes to return.
	handshakeTimeout      = 5 * time.Second
	keepaliveInterval     = 10 * time.Second // Idle time before a keepalive ping, which detects an Envoy that has vanished.
	keepaliveTimeout      = 5 * time.Second
	minClientPingInterval = time.Second // This is shorter than any ping interval that Envoys are configured with.
	stopTimeout           = 2 * time.Second
	maxHeaderBytes        = 64 << 10 // Per stream. Envoy sends less than 1 KiB.
)

// Allowances, in bytes, for computing the maximum request size. A client that reconnects over delta xDS sends each name
// twice in its first request: once to subscribe, and once with the version that it has.
const (
	nodeAllowance    = 1 << 20 // An Envoy's node, with its 500 extensions, takes 50 KB.
	versionAllowance = 64
	fieldAllowance   = 16 // Protobuf overhead of a name or a version.
)

// maxRequestSize returns the maximum size in bytes of a request with the given number and total size of names.
func maxRequestSize(names, size int) int {
	return nodeAllowance + 2*size + names*(versionAllowance+2*fieldAllowance)
}

// Serve serves gRPC on lis until ctx is done, and closes lis. It then waits up to five seconds for all streams to end.
// It returns an error only if lis failed.
func (s *Server) Serve(ctx context.Context, lis net.Listener) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer s.close()
	var background sync.WaitGroup
	defer background.Wait()
	defer cancel()
	background.Go(func() { s.feed.run(ctx) })
	background.Go(func() { s.finishOperatorDrains(ctx) })
	background.Go(func() { s.authorizer.run(ctx, s.feed.policyChanged.Set) })
	if s.opts.HasReadyPeer != nil {
		background.Go(func() { s.startupStreams.run(ctx, s.opts.HasReadyPeer, s.redirectIfWaiting) })
	}
	server := s.newGRPCServer(ctx)
	done := make(chan error, 1)
	go func() { done <- server.Serve(lis) }()
	select {
	case err := <-done:
		server.Stop()
		return fmt.Errorf("serve xDS on %s: %w", lis.Addr(), err)
	case <-ctx.Done():
	}
	// Canceling ctx has already ended the streams, which GracefulStop would otherwise wait for. A stream that is
	// blocked on a write does not notice the cancellation, so Stop closes it after a timeout.
	force := time.AfterFunc(stopTimeout, server.Stop)
	defer force.Stop()
	server.GracefulStop()
	if err := <-done; err != nil && !errors.Is(err, grpc.ErrServerStopped) {
		return fmt.Errorf("serve xDS on %s: %w", lis.Addr(), err)
	}
	return nil
}

// newGRPCServer returns a gRPC server with all services registered. Canceling ctx ends its streams.
func (s *Server) newGRPCServer(ctx context.Context) *grpc.Server {
	transport := insecure.NewCredentials()
	if s.opts.TLS != nil {
		transport = credentials.NewTLS(s.opts.TLS)
	}
	server := grpc.NewServer(
		grpc.Creds(meteredCredentials{
			transport, s.requestBudget, func() { s.opts.Refused(refusedMemoryLimit) },
			certs.NewFailures("xds", s.logger, func() { s.opts.Refused(refusedHandshake) }),
		}),
		grpc.ForceServerCodecV2(newCodec(s.opts.MaxNames)),
		grpc.MaxConcurrentStreams(uint32(s.opts.MaxStreams)),
		grpc.MaxRecvMsgSize(maxRequestSize(s.opts.MaxNames, s.opts.MaxNameBytes)),
		grpc.MaxHeaderListSize(maxHeaderBytes),
		grpc.ReadBufferSize(readBufferSize),
		grpc.WriteBufferSize(writeBufferSize),
		// With a dynamic window, gRPC would ping the client after each request to tune its size.
		grpc.StaticStreamWindowSize(streamWindow),
		grpc.StaticConnWindowSize(connWindow),
		grpc.ConnectionTimeout(handshakeTimeout),
		grpc.KeepaliveParams(keepalive.ServerParameters{Time: keepaliveInterval, Timeout: keepaliveTimeout}),
		grpc.KeepaliveEnforcementPolicy(keepalive.EnforcementPolicy{
			MinTime:             minClientPingInterval,
			PermitWithoutStream: true,
		}),
		grpc.ChainStreamInterceptor(recoverStream(s.opts.Panics),
			s.limitAuxiliaryStreams(), s.limitHeaders(), cancelStreamsWith(ctx)),
		grpc.UnaryInterceptor(recoverUnary(s.opts.Panics)),
	)
	s.registerDiscovery(server)
	healthv1.RegisterHealthServer(server, s.health)
	reflection.Register(server)
	return server
}

func (s *Server) serveSotw(grpcStream streamv3.Stream, transport, typeURL string) error {
	return s.serveStream(grpcStream.Context(), transport, typeURL, func(st *stream) error {
		server := sotw.NewServer(grpcStream.Context(), st, st, sotw.WithLogger(libraryLogger(s.logger)))
		return server.StreamHandler(sotwStream{grpcStream, st}, typeURL)
	})
}

func (s *Server) serveDelta(grpcStream streamv3.DeltaStream, transport, typeURL string) error {
	return s.serveStream(grpcStream.Context(), transport, typeURL, func(st *stream) error {
		server := delta.NewServer(grpcStream.Context(), st, st, delta.WithLogger(libraryLogger(s.logger)))
		return server.DeltaStreamHandler(deltaStream{grpcStream, st}, typeURL)
	})
}

// serveStream authenticates and registers a discovery stream, runs handle, and cleans up afterwards.
func (s *Server) serveStream(ctx context.Context, transport, typeURL string, handle func(*stream) error) error {
	address, state := peerOf(ctx)
	id, err := s.certificateID(state)
	if err != nil {
		s.logRefusal("stream refused: client certificate is not usable", "peer", address, "err", err)
		return status.Error(codes.Unauthenticated, err.Error())
	}
	c, ok := s.ledger.Open(transport, address, time.Now())
	if !ok {
		s.opts.Refused(refusedTooManyClients)
		s.logRefusal("stream refused: too many clients, in total or from this address",
			"peer", address, "max", s.opts.MaxClients)
		return status.Errorf(codes.ResourceExhausted,
			"too many clients: at most %d are allowed, at most half of them from one address", s.opts.MaxClients)
	}
	if expiry := certs.ClientExpiry(state); !expiry.IsZero() {
		defer s.watchCertExpiry(ctx, c, address, expiry).Stop()
	}
	st := s.newStream(c, typeURL)
	st.id = id
	st.cancel, _ = ctx.Value(cancelStreamKey{}).(context.CancelCauseFunc)
	defer s.removeStream(st)
	s.logger.Debug("stream opened", "transport", transport, "peer", address)
	err = handle(st)
	s.recordIfLost(ctx, st)
	if st.isGRPC {
		s.closeLoadStream(address)
	}
	s.logger.Debug("stream closed", "transport", transport, "peer", address, "err", err)
	if cause := context.Cause(ctx); cause == errCertExpired || cause == errRedirect {
		return cause
	}
	return err
}

// errCertExpired closes a stream whose client certificate has expired, if Options.CutExpired is set.
var errCertExpired = status.Error(codes.Unauthenticated, "the client certificate has expired")

// watchCertExpiry starts a timer that marks c when its certificate expires. The stream stays open unless
// Options.CutExpired is set, because Envoy reads its certificate only at startup, and would receive no more updates if
// it were disconnected.
func (s *Server) watchCertExpiry(ctx context.Context, c *ledger.Account, address string, expiry time.Time) *time.Timer {
	return time.AfterFunc(time.Until(expiry), func() {
		node := s.ledger.MarkCertExpired(c, expiry)
		s.logRefusal("client certificate has expired: renew it",
			"node", node, "peer", address, "expired", expiry.UTC().Format(time.RFC3339), "cut", s.opts.CutExpired)
		if cancelStream, ok := ctx.Value(cancelStreamKey{}).(context.CancelCauseFunc); ok && s.opts.CutExpired {
			cancelStream(errCertExpired)
		}
	})
}

// cancelStreamKey is the context key for the function that closes a stream.
type cancelStreamKey struct{}

// removeStream releases a stream's state. A stream that the client did not close counts as broken.
func (s *Server) removeStream(st *stream) {
	s.startupStreams.remove(st)
	s.authorizer.removeStream(st)
	s.cache.RemoveWatcher(st.watcher)
	if who, last := s.ledger.Close(st.client, !st.closedByClient.Load(), time.Now()); last {
		s.logClient(slog.LevelInfo, "client disconnected", who, "broke", !st.closedByClient.Load())
	}
	if st.config != nil { // The ledger counts the stream as broken by now, so no wait can miss it.
		s.feed.removeSubscriber(&st.config.configSubscriber)
	}
	s.publisher.CheckDeparturesSoon()
}

// maxAuxiliaryStreams limits the open health and reflection streams. Such streams only wait for health changes.
const maxAuxiliaryStreams = 1000

// limitAuxiliaryStreams returns an interceptor that limits all streams other than discovery streams, which the ledger
// limits. There may be as many load reporting streams as clients. One address may use a quarter of each limit.
func (s *Server) limitAuxiliaryStreams() grpc.StreamServerInterceptor {
	others, reports := newStreamBudget(maxAuxiliaryStreams), newStreamBudget(s.opts.MaxClients)
	return func(srv any, stream grpc.ServerStream, info *grpc.StreamServerInfo, handler grpc.StreamHandler) error {
		if isDiscovery(info.FullMethod) {
			return handler(srv, stream)
		}
		budget := others
		if info.FullMethod == loadstatsv3.LoadReportingService_StreamLoadStats_FullMethodName {
			budget = reports
		}
		address, _ := peerOf(stream.Context())
		from := fleet.PartyOf(address)
		if budget.Acquire(stream.Context(), from, 1) != nil {
			s.opts.Refused(refusedTooManyClients)
			return status.Errorf(codes.ResourceExhausted,
				"too many streams of this kind: at most %d are allowed, at most a quarter of them from one address",
				budget.Total)
		}
		defer budget.Release(from, 1)
		return handler(srv, stream)
	}
}

// newStreamBudget returns a budget for limit streams. A stream that does not fit is rejected without waiting.
func newStreamBudget(limit int) *fairsem.Semaphore {
	return fairsem.New(fairsem.Options{Total: int64(limit), MaxWaiters: limit})
}

// cancelStreamsWith returns an interceptor that also cancels every stream when ctx is done. The health and reflection
// services watch only their stream's own context.
func cancelStreamsWith(ctx context.Context) grpc.StreamServerInterceptor {
	return func(srv any, stream grpc.ServerStream, _ *grpc.StreamServerInfo, handler grpc.StreamHandler) error {
		streamCtx, cancel := context.WithCancelCause(stream.Context())
		defer cancel(nil)
		defer context.AfterFunc(ctx, func() { cancel(nil) })()
		return handler(srv, cancelableStream{stream, context.WithValue(streamCtx, cancelStreamKey{}, cancel)})
	}
}

// cancelableStream is a server stream whose context has been replaced.
type cancelableStream struct {
	grpc.ServerStream
	ctx context.Context
}

// Context returns a context that is canceled when the stream ends or the server stops.
func (s cancelableStream) Context() context.Context { return s.ctx }
