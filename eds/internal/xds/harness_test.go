package xds

import (
	"context"
	"fmt"
	"log/slog"
	"net"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	corev3 "github.com/envoyproxy/go-control-plane/envoy/config/core/v3"
	endpointv3 "github.com/envoyproxy/go-control-plane/envoy/config/endpoint/v3"
	discoveryv3 "github.com/envoyproxy/go-control-plane/envoy/service/discovery/v3"
	endpointservicev3 "github.com/envoyproxy/go-control-plane/envoy/service/endpoint/v3"
	statusv1 "google.golang.org/genproto/googleapis/rpc/status"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/protobuf/types/known/anypb"

	"github.com/rollcall-fleet/rollcall/eds/internal/registry/registrytest"
	"github.com/rollcall-fleet/rollcall/eds/internal/xds/assignment"
	"github.com/rollcall-fleet/rollcall/eds/internal/xds/ledger"
	"github.com/rollcall-fleet/rollcall/internal/testutil/leakcheck"
)

func TestMain(m *testing.M) { leakcheck.Main(m) }

// patience is the timeout for every wait in these tests.
const patience = time.Minute

// These constants mirror unexported timeouts of the ledger and the publisher.
const (
	reconnectGrace     = 5 * time.Second      // Grace period after a broken stream or missed polls.
	minPollerTTL       = 60 * time.Second     // Minimum wait for a client's second poll.
	departureRetention = time.Minute          // How long pollers still receive a removed endpoint.
	ackDebounce        = 5 * time.Millisecond // Delay before the publisher processes ACKs.
)

// These are short names for the most common fixtures.
var (
	service      = registrytest.Service
	largeService = registrytest.LargeService
	settled      = registrytest.Settled
	unsettled    = registrytest.Unsettled
	varied       = registrytest.Varied
)

const (
	hostA = "10.0.0.1:80"
	hostB = "10.0.0.2:80"
	hostC = "10.0.0.3:80"
)

// runningServer is a Server that listens on its own port.
type runningServer struct {
	*Server
	conn *grpc.ClientConn
	stop func() error // Stops Serve and returns its error.
}

// newWithoutDepartures is like New, but removes endpoints in one step, for tests that are not about departures.
func newWithoutDepartures(opts Options) *Server { return newServer(opts, 0) }

func start(t testing.TB, opts Options) *runningServer {
	t.Helper()
	return serve(t, newWithoutDepartures(opts))
}

func serve(t testing.TB, s *Server) *runningServer {
	t.Helper()
	lis, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(context.Background())
	served := make(chan error, 1)
	go func() { served <- s.Serve(ctx, lis) }()
	stop := sync.OnceValue(func() error { cancel(); return <-served })
	conn, err := grpc.NewClient(lis.Addr().String(), grpc.WithTransportCredentials(insecure.NewCredentials()),
		grpc.WithDefaultCallOptions(grpc.MaxCallRecvMsgSize(64<<20))) // Envoy has no limit on the message size.
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		_ = conn.Close()
		if err := stop(); err != nil {
			t.Errorf("Serve: %v", err)
		}
	})
	return &runningServer{Server: s, conn: conn, stop: stop}
}

// reply is a response of either protocol.
type reply struct {
	nonce   string
	version string
	items   []string            // Sorted "name@version" pairs, for delta only.
	hosts   map[string][]string // Endpoint addresses by service name.
}

// subscriber is a client of one stream, whatever its protocol.
type subscriber interface {
	subscribe(names ...string)
	recv() (reply, error)
	ack(reply)
	nack(reply, string)
}

// transports opens a subscriber over each of the four streams.
var transports = map[string]func(t *testing.T, conn *grpc.ClientConn) subscriber{
	ledger.TransportEDS:      func(t *testing.T, conn *grpc.ClientConn) subscriber { return openEDS(t, conn) },
	ledger.TransportADS:      func(t *testing.T, conn *grpc.ClientConn) subscriber { return openADS(t, conn) },
	ledger.TransportDeltaEDS: func(t *testing.T, conn *grpc.ClientConn) subscriber { return openDeltaEDS(t, conn) },
	ledger.TransportDeltaADS: func(t *testing.T, conn *grpc.ClientConn) subscriber { return openDeltaADS(t, conn) },
}

// onEachStream runs a test over each of the four streams.
func onEachStream(t *testing.T, test func(t *testing.T, s *runningServer, c subscriber)) {
	for name, open := range transports {
		t.Run(name, func(t *testing.T) {
			s := start(t, Options{})
			test(t, s, open(t, s.conn))
		})
	}
}

var node = &corev3.Node{Id: "envoy-1", Cluster: "test"}

type sotwClient struct {
	t      *testing.T
	stream grpc.BidiStreamingClient[discoveryv3.DiscoveryRequest, discoveryv3.DiscoveryResponse]
	names  []string
	last   reply // Last accepted response.
}

func openEDS(t *testing.T, conn *grpc.ClientConn) *sotwClient {
	stream, err := endpointservicev3.NewEndpointDiscoveryServiceClient(conn).StreamEndpoints(t.Context())
	must(t, err)
	return &sotwClient{t: t, stream: stream}
}

func openADS(t *testing.T, conn *grpc.ClientConn) *sotwClient {
	stream, err := discoveryv3.NewAggregatedDiscoveryServiceClient(conn).StreamAggregatedResources(t.Context())
	must(t, err)
	return &sotwClient{t: t, stream: stream}
}

func (c *sotwClient) send(req *discoveryv3.DiscoveryRequest) {
	c.t.Helper()
	req.TypeUrl = assignment.TypeURL
	must(c.t, c.stream.Send(req))
}

func (c *sotwClient) subscribe(names ...string) {
	c.names = names
	c.send(&discoveryv3.DiscoveryRequest{Node: node, ResourceNames: names, VersionInfo: c.last.version, ResponseNonce: c.last.nonce})
}

func (c *sotwClient) ack(r reply) {
	c.last = r
	c.send(&discoveryv3.DiscoveryRequest{ResourceNames: c.names, VersionInfo: r.version, ResponseNonce: r.nonce})
}

func (c *sotwClient) nack(r reply, why string) {
	c.send(&discoveryv3.DiscoveryRequest{ResourceNames: c.names, VersionInfo: c.last.version, ResponseNonce: r.nonce, ErrorDetail: &statusv1.Status{Message: why}})
}

func (c *sotwClient) recv() (reply, error) {
	resp, err := c.stream.Recv()
	if err != nil {
		return reply{}, err
	}
	r := reply{nonce: resp.GetNonce(), version: resp.GetVersionInfo(), hosts: map[string][]string{}}
	for _, res := range resp.GetResources() {
		r.add(c.t, res)
	}
	return r, nil
}

type deltaClient struct {
	t      *testing.T
	stream grpc.BidiStreamingClient[discoveryv3.DeltaDiscoveryRequest, discoveryv3.DeltaDiscoveryResponse]
}

func openDeltaEDS(t *testing.T, conn *grpc.ClientConn) *deltaClient {
	stream, err := endpointservicev3.NewEndpointDiscoveryServiceClient(conn).DeltaEndpoints(t.Context())
	must(t, err)
	return &deltaClient{t: t, stream: stream}
}

func openDeltaADS(t *testing.T, conn *grpc.ClientConn) *deltaClient {
	stream, err := discoveryv3.NewAggregatedDiscoveryServiceClient(conn).DeltaAggregatedResources(t.Context())
	must(t, err)
	return &deltaClient{t: t, stream: stream}
}

func (c *deltaClient) send(req *discoveryv3.DeltaDiscoveryRequest) {
	c.t.Helper()
	req.TypeUrl = assignment.TypeURL
	must(c.t, c.stream.Send(req))
}

func (c *deltaClient) subscribe(names ...string) {
	c.send(&discoveryv3.DeltaDiscoveryRequest{Node: node, ResourceNamesSubscribe: names})
}

func (c *deltaClient) ack(r reply) {
	c.send(&discoveryv3.DeltaDiscoveryRequest{ResponseNonce: r.nonce})
}

func (c *deltaClient) nack(r reply, why string) {
	c.send(&discoveryv3.DeltaDiscoveryRequest{ResponseNonce: r.nonce, ErrorDetail: &statusv1.Status{Message: why}})
}

func (c *deltaClient) recv() (reply, error) {
	resp, err := c.stream.Recv()
	if err != nil {
		return reply{}, err
	}
	r := reply{nonce: resp.GetNonce(), version: resp.GetSystemVersionInfo(), hosts: map[string][]string{}}
	if len(resp.GetRemovedResources()) > 0 {
		c.t.Errorf("the response removes the resources %v, want none removed", resp.GetRemovedResources())
	}
	for _, res := range resp.GetResources() {
		r.items = append(r.items, res.GetName()+"@"+res.GetVersion())
		r.add(c.t, res.GetResource())
	}
	slices.Sort(r.items)
	return r, nil
}

func (r *reply) add(t *testing.T, res *anypb.Any) {
	var cla endpointv3.ClusterLoadAssignment
	must(t, res.UnmarshalTo(&cla))
	r.addAssignment(&cla)
}

func (r *reply) addAssignment(cla *endpointv3.ClusterLoadAssignment) {
	addrs := []string{}
	for _, group := range cla.GetEndpoints() {
		for _, e := range group.GetLbEndpoints() {
			a := e.GetEndpoint().GetAddress().GetSocketAddress()
			addr := netip.AddrPortFrom(netip.MustParseAddr(a.GetAddress()), uint16(a.GetPortValue())).String()
			if e.GetHealthStatus() != corev3.HealthStatus_HEALTHY {
				addr += " leaves"
			}
			addrs = append(addrs, addr)
		}
	}
	r.hosts[cla.GetClusterName()] = addrs
}

// next receives a reply and checks its nonce and endpoints. Nonces number the replies of a stream, so the nonce proves
// that no other reply came in between. want is sorted, and has the form "name: address, address".
func next(t *testing.T, c subscriber, nonce string, want ...string) reply {
	t.Helper()
	type result struct {
		reply reply
		err   error
	}
	got := make(chan result, 1)
	go func() {
		r, err := c.recv()
		got <- result{r, err}
	}()
	select {
	case r := <-got:
		must(t, r.err)
		if r.reply.nonce != nonce {
			t.Fatalf("nonce is %s, want %s: %v", r.reply.nonce, nonce, r.reply.hosts)
		}
		if have := r.reply.lines(); !slices.Equal(have, want) {
			t.Fatalf("reply is %q, want %q", have, want)
		}
		return r.reply
	case <-time.After(patience):
		t.Fatalf("no reply, want %q", want)
		return reply{}
	}
}

func (r reply) lines() []string {
	lines := []string{}
	for name, addrs := range r.hosts {
		lines = append(lines, strings.TrimSpace(fmt.Sprintf("%s: %s", name, strings.Join(addrs, ", "))))
	}
	slices.Sort(lines)
	return lines
}

// eventually waits until the server has exactly one client, and that client satisfies the condition.
func (s *runningServer) eventually(t *testing.T, what string, matches func(ledger.Client) bool) ledger.Client {
	t.Helper()
	// The sleep paces a bounded poll.
	for deadline := time.Now().Add(patience); time.Now().Before(deadline); time.Sleep(time.Millisecond) {
		if list := s.ledger.Clients(); len(list) == 1 && matches(list[0]) {
			return list[0]
		}
	}
	t.Fatalf("timed out waiting for the condition '%s'; the clients are %+v", what, s.ledger.Clients())
	return ledger.Client{}
}

func refusedWith(reason string) func(ledger.Client) bool {
	return func(c ledger.Client) bool { return c.NACK != nil && c.NACK.Detail == reason }
}

func subscribed(names ...string) func(ledger.Client) bool {
	return func(c ledger.Client) bool {
		var have []string
		for _, s := range c.Services {
			have = append(have, s.Name)
		}
		return slices.Equal(have, names)
	}
}

func acked(name string) func(ledger.Client) bool {
	return func(c ledger.Client) bool {
		for _, s := range c.Services {
			if s.Name == name {
				return s.Acked != "" && s.Acked == s.Sent
			}
		}
		return false
	}
}

// lines collects log lines.
type lines struct {
	mu  sync.Mutex
	all []string
}

func (l *lines) Write(b []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.all = append(l.all, strings.TrimSpace(string(b)))
	return len(b), nil
}

func (l *lines) with(parts ...string) (found []string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, line := range l.all {
		if !slices.ContainsFunc(parts, func(p string) bool { return !strings.Contains(line, p) }) {
			found = append(found, line)
		}
	}
	return found
}

func (l *lines) logger() *slog.Logger {
	return slog.New(slog.NewTextHandler(l, &slog.HandlerOptions{Level: slog.LevelDebug}))
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
