package xds

import (
	"bytes"
	"context"
	"errors"
	"io"
	"net"
	"sync"
	"testing"
	"time"

	discoveryv3 "github.com/envoyproxy/go-control-plane/envoy/service/discovery/v3"
	"golang.org/x/net/http2"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	healthv1 "google.golang.org/grpc/health/grpc_health_v1"
	reflectionv1 "google.golang.org/grpc/reflection/grpc_reflection_v1"

	"github.com/rollcall-fleet/rollcall/eds/internal/xds/ledger"
)

func TestServeStopsPromptlyWithOpenStreams(t *testing.T) {
	s := start(t, Options{})
	s.Update(settled(service("web", hostA)))
	var streams []interface{ recv() (reply, error) }
	for _, open := range transports {
		c := open(t, s.conn)
		c.subscribe("web")
		next(t, c, "1", "web: "+hostA)
		streams = append(streams, c)
	}
	health, err := healthv1.NewHealthClient(s.conn).Watch(t.Context(), &healthv1.HealthCheckRequest{})
	must(t, err)
	_, err = health.Recv()
	must(t, err)

	began := time.Now()
	must(t, s.stop())
	if took := time.Since(began); took > stopTimeout {
		t.Errorf("stopping took %s, want a graceful stop within stopTimeout", took)
	}
	for _, c := range streams {
		if _, err := c.recv(); err == nil {
			t.Error("a stream is still open after the server stopped")
		}
	}
	if list := s.ledger.Clients(); len(list) != 0 {
		t.Errorf("the clients after the stop are %+v, want none", list)
	}
}

func TestServeStopsEvenIfAClientNeverSendsItsPreface(t *testing.T) {
	t.Parallel()
	s := start(t, Options{})
	conn, err := net.Dial("tcp", s.conn.Target())
	must(t, err)
	defer func() { _ = conn.Close() }()
	// The server sends its HTTP/2 settings first, and then waits for the client's preface.
	must(t, conn.SetReadDeadline(time.Now().Add(patience)))
	_, err = conn.Read(make([]byte, 1))
	must(t, err)
	began := time.Now()
	must(t, s.stop())
	if took := time.Since(began); took > 10*handshakeTimeout { // Without handshakeTimeout, gRPC would wait for two minutes.
		t.Errorf("stopping took %s, want at most ten times the timeout", took)
	}
}

func TestServeStopsEvenIfAStreamIsBlockedOnFlowControl(t *testing.T) {
	t.Parallel()
	s := start(t, Options{})
	s.Update(settled(largeService(1_500, 1)))
	conn, err := grpc.NewClient(s.conn.Target(), grpc.WithTransportCredentials(insecure.NewCredentials()),
		grpc.WithStaticStreamWindowSize(64<<10)) // A static window does not grow with the traffic.
	must(t, err)
	defer func() { _ = conn.Close() }()
	c := openEDS(t, conn)
	c.subscribe("crowd")
	// The client acknowledges without reading, and the first response does not fit in the window.
	first := s.eventually(t, "pushed", sentAfter("")).Services[0].Sent
	s.Update(settled(largeService(1_500, 2)))
	c.send(&discoveryv3.DiscoveryRequest{ResourceNames: []string{"crowd"}, ResponseNonce: "1"})
	s.eventually(t, "pushed once more", sentAfter(first))
	began := time.Now()
	must(t, s.stop())
	if took := time.Since(began); took > 10*stopTimeout {
		t.Errorf("stopping took %s, want at most ten times the timeout", took)
	}
}

// sentAfter reports whether a client was sent something after a version.
func sentAfter(version string) func(ledger.Client) bool {
	return func(c ledger.Client) bool {
		return len(c.Services) > 0 && c.Services[0].Sent != "" && c.Services[0].Sent != version
	}
}

func TestServeReturnsAnErrorWhenItsNetworkListenerFails(t *testing.T) {
	lis, err := net.Listen("tcp", "127.0.0.1:0")
	must(t, err)
	must(t, lis.Close())
	if err := New(Options{}).Serve(t.Context(), lis); err == nil {
		t.Error("Serve returned nil for a closed listener, want an error")
	}
}

func TestHealthCheckReportsServingOnceGossipSettles(t *testing.T) {
	s := start(t, Options{})
	health := healthv1.NewHealthClient(s.conn)
	status := func() healthv1.HealthCheckResponse_ServingStatus {
		resp, err := health.Check(t.Context(), &healthv1.HealthCheckRequest{})
		must(t, err)
		return resp.GetStatus()
	}
	s.Update(unsettled())
	if got := status(); got != healthv1.HealthCheckResponse_NOT_SERVING {
		t.Errorf("the status before gossip settles is %s, want NOT_SERVING", got)
	}
	s.Update(settled())
	if got := status(); got != healthv1.HealthCheckResponse_SERVING {
		t.Errorf("the status after gossip settles is %s, want SERVING", got)
	}
}

func TestGRPCReflectionListsTheDiscoveryAndHealthServices(t *testing.T) {
	s := start(t, Options{})
	stream, err := reflectionv1.NewServerReflectionClient(s.conn).ServerReflectionInfo(t.Context())
	must(t, err)
	must(t, stream.Send(&reflectionv1.ServerReflectionRequest{MessageRequest: &reflectionv1.ServerReflectionRequest_ListServices{}}))
	resp, err := stream.Recv()
	must(t, err)
	found := map[string]bool{}
	for _, svc := range resp.GetListServicesResponse().GetService() {
		found[svc.GetName()] = true
	}
	for _, want := range []string{"envoy.service.endpoint.v3.EndpointDiscoveryService", "envoy.service.discovery.v3.AggregatedDiscoveryService", "grpc.health.v1.Health"} {
		if !found[want] {
			t.Errorf("%s is not listed: %v", want, found)
		}
	}
}

// A canceled stream must not be treated as an error of the whole client.
func TestCancelingAStreamDoesNotAffectOtherStreamsOnTheConnection(t *testing.T) {
	s := start(t, Options{})
	s.Update(settled(service("web", hostA)))
	ctx, cancel := context.WithCancel(t.Context())
	stream, err := discoveryv3.NewAggregatedDiscoveryServiceClient(s.conn).StreamAggregatedResources(ctx)
	must(t, err)
	broken := &sotwClient{t: t, stream: stream}
	broken.subscribe("web")
	next(t, broken, "1", "web: "+hostA)
	whole := openADS(t, s.conn)
	whole.subscribe("web")
	whole.ack(next(t, whole, "1", "web: "+hostA))
	cancel()
	s.Update(settled(service("web", hostB)))
	next(t, whole, "2", "web: "+hostB)
}

// recordingConn is a connection that keeps a copy of what was read from it.
type recordingConn struct {
	net.Conn
	mu   sync.Mutex
	read bytes.Buffer
}

func (c *recordingConn) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	c.mu.Lock()
	defer c.mu.Unlock()
	c.read.Write(p[:n])
	return n, err
}

func TestDiscoveryRequestDoesNotTriggerAnHTTP2Ping(t *testing.T) {
	s := start(t, Options{})
	s.Update(settled(service("web", hostA)))
	tap := new(recordingConn)
	conn, err := grpc.NewClient(s.conn.Target(), grpc.WithTransportCredentials(insecure.NewCredentials()), grpc.WithContextDialer(func(_ context.Context, address string) (net.Conn, error) {
		var err error
		tap.Conn, err = net.Dial("tcp", address)
		return tap, err
	}))
	must(t, err)
	defer func() { _ = conn.Close() }()
	c := openDeltaEDS(t, conn)
	c.subscribe("web")
	c.ack(next(t, c, "1", "web: "+hostA))
	s.eventually(t, "the first assignment is acknowledged", acked("web"))
	s.Update(settled(service("web", hostB)))
	next(t, c, "2", "web: "+hostB)

	tap.mu.Lock()
	defer tap.mu.Unlock()
	frames := http2.NewFramer(nil, &tap.read)
	for {
		f, err := frames.ReadFrame()
		if errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) {
			return
		}
		must(t, err)
		if ping, ok := f.(*http2.PingFrame); ok && !ping.IsAck() {
			t.Errorf("the client received %v, want no ping", ping)
		}
	}
}
