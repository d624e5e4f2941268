//go:build !race || long

package xds

import (
	"context"
	"errors"
	"net"
	"net/netip"
	"strings"
	"sync"
	"testing"
	"time"

	corev3 "github.com/envoyproxy/go-control-plane/envoy/config/core/v3"
	discoveryv3 "github.com/envoyproxy/go-control-plane/envoy/service/discovery/v3"
	endpointservicev3 "github.com/envoyproxy/go-control-plane/envoy/service/endpoint/v3"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/structpb"

	"github.com/rollcall-fleet/rollcall/eds/internal/xds/assignment"
)

// gatewayListener makes all connections appear to come from one address, as they do behind a gateway. The tests need it
// because loopback addresses have no per-address limit.
type gatewayListener struct{ net.Listener }

func (b gatewayListener) Accept() (net.Conn, error) {
	conn, err := b.Listener.Accept()
	return gatewayConn{conn}, err
}

type gatewayConn struct{ net.Conn }

func (gatewayConn) RemoteAddr() net.Addr {
	return net.TCPAddrFromAddrPort(netip.MustParseAddrPort("203.0.113.7:1234"))
}

// serveBehindGateway starts a server on a gatewayListener, and returns a function that connects to it.
func serveBehindGateway(t *testing.T, opts Options) (connect func() *grpc.ClientConn) {
	t.Helper()
	s := newWithoutDepartures(opts)
	s.Update(settled(service("a", hostA)))
	lis, err := net.Listen("tcp", "127.0.0.1:0")
	must(t, err)
	ctx, cancel := context.WithCancel(context.Background())
	served := make(chan error, 1)
	go func() { served <- s.Serve(ctx, gatewayListener{lis}) }()
	t.Cleanup(func() { cancel(); must(t, <-served) })
	return func() *grpc.ClientConn {
		conn, err := grpc.NewClient(lis.Addr().String(), grpc.WithTransportCredentials(insecure.NewCredentials()))
		must(t, err)
		t.Cleanup(func() { _ = conn.Close() })
		return conn
	}
}

// askOnce opens a stream of plain EDS, which stays open, and waits for its first answer.
func askOnce(ctx context.Context, conn *grpc.ClientConn, node *corev3.Node) error {
	stream, err := endpointservicev3.NewEndpointDiscoveryServiceClient(conn).StreamEndpoints(ctx, grpc.WaitForReady(true))
	if err != nil {
		return err
	}
	err = stream.Send(&discoveryv3.DiscoveryRequest{Node: node, TypeUrl: assignment.TypeURL, ResourceNames: []string{"a"}})
	_, answer := stream.Recv()
	return errors.Join(answer, err)
}

// An Envoy without ADS opens a stream for each cluster, and sends its 50 KB node on every stream. All streams reconnect
// at once when the server restarts.
func TestServerAnswers1000ConcurrentStreamsFromOneAddress(t *testing.T) {
	extensions, err := structpb.NewStruct(map[string]any{"extensions": strings.Repeat("x", 50_000)})
	must(t, err)
	node := &corev3.Node{Id: "envoy", Metadata: extensions}
	for name, conns := range map[string]int{"a thousand Envoys": 1000, "one Envoy": 1} {
		t.Run(name, func(t *testing.T) {
			connect := serveBehindGateway(t, Options{Refused: func(why string) {
				if why != refusedHandshake {
					t.Errorf("the server refused a client for the reason %s, want all clients accepted", why)
				}
			}})
			ctx, cancel := context.WithTimeout(t.Context(), 5*time.Minute)
			defer cancel()
			start := time.Now()
			var all sync.WaitGroup
			for range conns {
				conn := connect()
				for range 1000 / conns {
					all.Go(func() {
						err := askOnce(ctx, conn, node)
						// A busy machine may miss a handshake or ping deadline. Envoy would retry too.
						for err != nil && ctx.Err() == nil {
							err = askOnce(ctx, conn, node)
						}
						if err != nil {
							t.Errorf("a stream failed after %s: %v", time.Since(start), err)
						}
					})
				}
			}
			all.Wait()
			t.Logf("all streams were answered after %s", time.Since(start))
		})
	}
}

func TestTotalHeaderSizeAcrossStreamsIsLimited(t *testing.T) {
	connect := serveBehindGateway(t, Options{})
	conn := connect()
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	large := metadata.AppendToOutgoingContext(ctx, "x-large", strings.Repeat("x", 60_000))
	const fit = maxTotalHeaderBytes / 4 / 60_000
	open := 0
	for ; open <= 2*fit; open++ {
		if err := askOnce(large, conn, node); err != nil {
			if status.Code(err) != codes.ResourceExhausted {
				t.Fatal(err)
			}
			break
		}
	}
	if open < fit || open > fit+fit/10 {
		t.Errorf("%d streams with large header fields are open, want about %d", open, fit)
	}
	for range 300 { // These streams would exceed the remaining budget if small headers used it.
		if err := askOnce(ctx, conn, node); err != nil {
			t.Fatalf("a stream without large header fields is refused: %v", err)
		}
	}
}
