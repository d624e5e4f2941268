package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	corev3 "github.com/envoyproxy/go-control-plane/envoy/config/core/v3"
	discoveryv3 "github.com/envoyproxy/go-control-plane/envoy/service/discovery/v3"
	"github.com/envoyproxy/go-control-plane/pkg/resource/v3"
	"golang.org/x/sync/errgroup"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/experimental"

	"github.com/rollcall-fleet/rollcall/eds/internal/xds/routing"
)

// maxConcurrentConnects limits how many clients connect at the same time.
const maxConcurrentConnects = 50

// Envoy's default HTTP/2 flow-control windows (Http2ProtocolOptions), and the size of its reads (from strace of Envoy
// 1.40). With the protocol's default window of 64 KB, a server has to wait for the client many times during a large
// response.
const (
	streamWindow = 16 << 20
	connWindow   = 24 << 20
	readSize     = 128 << 10
)

// clientGroup is a set of simulated xDS clients. Like an Envoy, each has its own connection and stream. Each subscribes
// to every service.
//
// Every change carries a mark, an increasing number embedded in a resource, from which the clients can tell that the
// change has arrived.
type clientGroup struct {
	conns []*grpc.ClientConn
	all   []*client
	types []string // Resource types that the clients subscribe to, including endpoints.
	wg    sync.WaitGroup
	stop  context.CancelFunc

	buffers unclearedPool

	mu          sync.Mutex
	target      int      // The mark being waited for.
	targetTypes []string // Resource types in which the mark must appear.
	pending     int      // Number of clients that have not seen the mark yet.
	receivedAt  []time.Time
	done        chan struct{}
	failed      error
}

// client is one simulated xDS client.
type client struct {
	stream   grpc.ClientStream
	delta    bool
	names    []string
	synced   chan struct{} // Closed once the initial resources have all arrived.
	stalled  chan struct{} // Non-nil while the client must not read. Closing it resumes reading.
	messages int           // This field and the following ones are guarded by clientGroup.mu.
	size     int           // Total size of the messages, in bytes.
	marks    map[string]int
}

// lowestMark returns the latest mark that the client has seen in all of the given resource types, which is the lowest
// of its marks for those types.
func (cl *client) lowestMark(typeURLs []string) int {
	lowest := cl.marks[typeURLs[0]]
	for _, typeURL := range typeURLs[1:] {
		lowest = min(lowest, cl.marks[typeURL])
	}
	return lowest
}

func connect(ctx context.Context, addr string, f fanOut) (*clientGroup, error) {
	ctx, stop := context.WithCancel(ctx)
	c := &clientGroup{
		targetTypes: []string{resource.EndpointType},
		stop:        stop,
		conns:       make([]*grpc.ClientConn, f.clients),
		all:         make([]*client, f.clients),
		types:       f.types,
	}
	if c.types == nil {
		c.types = []string{resource.EndpointType}
	}
	names := make([]string, f.Services)
	for i := range names {
		names[i] = serviceName(i)
	}
	var group errgroup.Group
	group.SetLimit(maxConcurrentConnects)
	for i := range f.clients {
		group.Go(func() error { return c.open(ctx, addr, i, names, f) })
	}
	if err := group.Wait(); err != nil {
		c.close()
		return nil, err
	}
	return c, nil
}

// open connects client number i, subscribes it to the named services, and waits for the initial resources.
func (c *clientGroup) open(ctx context.Context, addr string, i int, names []string, f fanOut) error {
	opts := []grpc.DialOption{
		grpc.WithTransportCredentials(insecure.NewCredentials()),
		grpc.WithDefaultCallOptions(grpc.ForceCodecV2(skimCodec{}), grpc.MaxCallRecvMsgSize(256<<20)),
	}
	if i >= f.smallWindowClients {
		opts = append(opts, grpc.WithStaticStreamWindowSize(streamWindow), grpc.WithStaticConnWindowSize(connWindow),
			grpc.WithReadBufferSize(readSize), experimental.WithBufferPool(&c.buffers))
	}
	conn, err := grpc.NewClient(addr, opts...)
	if err != nil {
		return err
	}
	c.conns[i] = conn
	method := "/envoy.service.endpoint.v3.EndpointDiscoveryService/StreamEndpoints"
	if f.delta {
		method = "/envoy.service.endpoint.v3.EndpointDiscoveryService/DeltaEndpoints"
	}
	if f.types != nil {
		method = "/envoy.service.discovery.v3.AggregatedDiscoveryService/DeltaAggregatedResources"
	}
	stream, err := conn.NewStream(ctx, &grpc.StreamDesc{ServerStreams: true, ClientStreams: true}, method)
	if err != nil {
		return err
	}
	cl := &client{
		stream: stream,
		delta:  f.delta || f.types != nil,
		names:  names,
		synced: make(chan struct{}),
		marks:  make(map[string]int),
	}
	c.all[i] = cl
	node := &corev3.Node{Id: fmt.Sprint("client-", i), Cluster: "fanout"}
	if f.zoned {
		node.Locality = &corev3.Locality{Zone: zoneOf(i)}
	}
	for _, typeURL := range c.types {
		if err := cl.subscribe(typeURL, node); err != nil {
			return err
		}
	}
	c.wg.Go(func() { c.receiveLoop(cl) })
	select {
	case <-cl.synced:
		return nil
	case <-time.After(waitTimeout):
		return fmt.Errorf("client %d did not receive %d services within %s", i, len(names), waitTimeout)
	}
}

func (cl *client) subscribe(typeURL string, node *corev3.Node) error {
	if cl.delta {
		return cl.stream.SendMsg(&discoveryv3.DeltaDiscoveryRequest{
			Node:                   node,
			TypeUrl:                typeURL,
			ResourceNamesSubscribe: cl.resourceNames(typeURL),
		})
	}
	return cl.stream.SendMsg(&discoveryv3.DiscoveryRequest{
		Node:          node,
		TypeUrl:       resource.EndpointType,
		ResourceNames: cl.names,
	})
}

// resourceNames returns the names that the client subscribes to for a resource type. Nil means a wildcard subscription.
func (cl *client) resourceNames(typeURL string) []string {
	switch typeURL {
	case resource.EndpointType:
		return cl.names
	case resource.RouteType:
		return []string{routing.RoutesName}
	default:
		return nil
	}
}

func (cl *client) ack(m *message) error {
	if cl.delta {
		// A cluster response with a mark announces an added service. Any other response only needs the ACK.
		ack := &discoveryv3.DeltaDiscoveryRequest{TypeUrl: m.typeURL, ResponseNonce: m.nonce}
		if err := cl.stream.SendMsg(ack); err != nil || m.typeURL != resource.ClusterType || m.mark < 0 {
			return err
		}
		added := []string{markText(m.mark)} // Subscribe to the new cluster's endpoints, as Envoy does.
		return cl.stream.SendMsg(&discoveryv3.DeltaDiscoveryRequest{
			TypeUrl:                resource.EndpointType,
			ResourceNamesSubscribe: added,
		})
	}
	return cl.stream.SendMsg(&discoveryv3.DiscoveryRequest{
		TypeUrl:       resource.EndpointType,
		ResourceNames: cl.names,
		VersionInfo:   m.version,
		ResponseNonce: m.nonce,
	})
}

// receiveLoop reads and acknowledges responses until the stream ends.
func (c *clientGroup) receiveLoop(cl *client) {
	// The initial resources are an assignment per service and, if subscribed, a cluster per service and the routes.
	received, expected := 0, len(cl.names)
	if slices.Contains(c.types, resource.ClusterType) {
		expected += len(cl.names)
	}
	if slices.Contains(c.types, resource.RouteType) {
		expected++
	}
	for {
		var m message
		if err := cl.stream.RecvMsg(&m); err != nil {
			c.fail(err)
			return
		}
		now := time.Now()
		if received < expected {
			if received += m.resources; received >= expected {
				close(cl.synced)
			}
		}
		stalled := c.recordMessage(cl, &m, now)
		if err := cl.ack(&m); err != nil {
			c.fail(err)
			return
		}
		if stalled != nil {
			<-stalled
		}
	}
}

// recordMessage counts a response and notes whether it brought the client to the expected mark. It returns the client's
// stalled channel.
func (c *clientGroup) recordMessage(cl *client, m *message, now time.Time) (stalled chan struct{}) {
	c.mu.Lock()
	defer c.mu.Unlock()
	cl.messages++
	cl.size += m.size
	before := cl.lowestMark(c.targetTypes)
	cl.marks[m.typeURL] = max(cl.marks[m.typeURL], m.mark)
	if before < c.target && cl.lowestMark(c.targetTypes) >= c.target {
		c.receivedAt = append(c.receivedAt, now)
		if c.pending--; c.pending == 0 {
			close(c.done)
		}
	}
	return cl.stalled
}

func (c *clientGroup) fail(err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.failed = errors.Join(c.failed, err)
}

// expect prepares for a call to wait. Every client that is not stalled must receive the given mark in all the given
// resource types.
func (c *clientGroup) expect(mark int, typeURLs ...string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.target, c.targetTypes, c.pending, c.receivedAt, c.done = mark, typeURLs, 0, nil, make(chan struct{})
	for _, cl := range c.all {
		cl.messages, cl.size = 0, 0
		if cl.stalled == nil {
			c.pending++
		}
	}
}

// wait blocks until every client has received the expected mark, and returns the times at which they did.
func (c *clientGroup) wait() ([]time.Time, error) {
	select {
	case <-c.done:
	case <-time.After(waitTimeout):
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.pending > 0 {
		return nil, fmt.Errorf("%d of %d clients did not receive mark %d within %s: %w",
			c.pending, len(c.all), c.target, waitTimeout, c.failed)
	}
	return c.receivedAt, nil
}

// maxReceived returns the largest number of messages, and of bytes, that any client has received since expect was
// called.
func (c *clientGroup) maxReceived() (messages, size int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, cl := range c.all {
		messages, size = max(messages, cl.messages), max(size, cl.size)
	}
	return messages, size
}

// stall makes the first client acknowledge its next message and then stop reading.
func (c *clientGroup) stall() (resume func()) {
	ch := make(chan struct{})
	c.mu.Lock()
	defer c.mu.Unlock()
	c.all[0].stalled = ch
	return func() {
		c.mu.Lock()
		defer c.mu.Unlock()
		c.all[0].stalled = nil
		close(ch)
	}
}

func (c *clientGroup) close() {
	c.stop()
	c.wg.Wait()
	for _, conn := range c.conns {
		if conn != nil {
			_ = conn.Close()
		}
	}
}
