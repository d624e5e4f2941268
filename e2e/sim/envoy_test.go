package sim

import (
	"context"
	"maps"
	"net"
	"net/netip"
	"slices"
	"strings"
	"time"

	clusterv3 "github.com/envoyproxy/go-control-plane/envoy/config/cluster/v3"
	corev3 "github.com/envoyproxy/go-control-plane/envoy/config/core/v3"
	endpointv3 "github.com/envoyproxy/go-control-plane/envoy/config/endpoint/v3"
	routev3 "github.com/envoyproxy/go-control-plane/envoy/config/route/v3"
	discoveryv3 "github.com/envoyproxy/go-control-plane/envoy/service/discovery/v3"
	typev3 "github.com/envoyproxy/go-control-plane/envoy/type/v3"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/protobuf/types/known/anypb"
	"google.golang.org/protobuf/types/known/structpb"

	"github.com/rollcall-fleet/rollcall/internal/envoyconfig"
	"github.com/rollcall-fleet/rollcall/internal/testutil/simnet"
	"github.com/rollcall-fleet/rollcall/internal/util/backoff"
)

const (
	clusterType   = "type.googleapis.com/envoy.config.cluster.v3.Cluster"
	endpointsType = "type.googleapis.com/envoy.config.endpoint.v3.ClusterLoadAssignment"
	routesType    = "type.googleapis.com/envoy.config.route.v3.RouteConfiguration"
)

// These are the settings in the bootstrap that `rollcall envoy` writes.
const (
	xdsConnectTimeout = 500 * time.Millisecond
	pingInterval      = 2 * time.Second
	pingTimeout       = time.Second
	minReconnectDelay = 200 * time.Millisecond
	maxReconnectDelay = 2 * time.Second
)

// loginFilter is the filter that a route turns on to ask a login service.
const loginFilter = "rollcall.forward_auth"

// maxApplyDelay is how long Envoy's main thread may take to apply an update.
const maxApplyDelay = 20 * time.Millisecond

// envoy is a model of Envoy 1.40. A dynamic one gets its clusters and routes over delta ADS. The others have static
// clusters, and use state-of-the-world ADS.
type envoy struct {
	machine   *machine
	isDynamic bool
	*envoyRun // The latest run.
}

// envoyRun is the state that an Envoy loses when it restarts. It survives the loss of a connection.
type envoyRun struct {
	process  *process
	assigned map[string]cluster           // By the cluster's name, which is that of its service or envoyconfig.LoginCluster.
	clusters map[string]cluster           // By service: the endpoints under both of its names.
	drops    map[string]bool              // By service: whether its assignment tells the Envoy to fail a share of the requests.
	routes   map[string]string            // The service for each host name, or "" if every request is refused.
	access   map[string][]access          // By cluster: whom each of the routes to it admits.
	versions map[string]map[string]string // By type and name. State-of-the-world has one version, with the name "".
	load     map[target]*load
	addedAt  map[target]time.Time

	placeholders map[string]bool // The clusters that are static, and so have no endpoints.

	conns      map[*server]*sharedConn
	nextServer int // The position of the round robin, which discovery and load reports share.
	// source is the run of a server that it last received a response from. May be nil.
	source      *process
	movedFrom   *process  // The source before its latest reconnect. May be nil.
	connectedAt time.Time // When its stream to source got the first response.
	// disconnectedAt is when its stream to source ended, or zero while that stream is open.
	disconnectedAt time.Time
}

// access says which callers a route admits.
type access int

const (
	toEveryone access = iota
	afterLogin        // The route asks a login service.
)

// cluster holds the weight of each endpoint in an assignment. The weight is zero if the endpoint is not healthy.
type cluster map[netip.AddrPort]uint32

func (c cluster) healthy() []netip.AddrPort {
	addrs := slices.SortedFunc(maps.Keys(c), netip.AddrPort.Compare)
	return filter(addrs, func(addr netip.AddrPort) bool { return c[addr] > 0 })
}

func (e *envoy) String() string { return e.machine.name }

func (e *envoy) isRunning() bool { return e.envoyRun != nil && e.process.isRunning() }

func (e *envoy) routesTo(service string, addr netip.AddrPort) bool {
	return e.isRunning() && e.clusters[service][addr] > 0
}

func (w *world) startEnvoy(of *envoy) {
	w.tracef("the Envoy on %s starts", of)
	of.envoyRun = &envoyRun{
		process:      w.newProcess(of.machine, of.machine.name),
		assigned:     make(map[string]cluster),
		clusters:     make(map[string]cluster),
		drops:        make(map[string]bool),
		placeholders: make(map[string]bool),
		versions:     map[string]map[string]string{clusterType: {}, endpointsType: {}, routesType: {}},
		load:         make(map[target]*load),
		addedAt:      make(map[target]time.Time),
		conns:        make(map[*server]*sharedConn),
		nextServer:   of.machine.dice.IntN(len(w.servers)),
	}
	e := new(*of) // The goroutines of this run must not see the next one.
	w.spawn(func() { w.discover(e) })
	w.spawn(func() { w.reportLoad(e) })
	w.spawn(func() { w.sendRequests(e) })
}

func (e *envoy) node() *corev3.Node {
	metadata, _ := structpb.NewStruct(object{"rollcall": object{"panic_threshold": 0, "forward_auth": true, "more_draws": true}})
	version := &corev3.BuildVersion{Version: &typev3.SemanticVersion{MajorNumber: 1, MinorNumber: 40}}
	return &corev3.Node{
		Id:                   e.machine.name,
		Cluster:              "rollcall",
		Metadata:             metadata,
		UserAgentName:        "envoy",
		UserAgentVersionType: &corev3.Node_UserAgentBuildVersion{UserAgentBuildVersion: version},
	}
}

// xdsConn is a connection to an EDS server. Its context is cancelled when a ping times out.
type xdsConn struct {
	*grpc.ClientConn
	ctx    context.Context
	server *process
}

// sharedConn is the one connection on which an Envoy has all its streams to a server. The server therefore receives load
// reports and acknowledgements in the order in which they were sent.
type sharedConn struct {
	xdsConn
	streams int
	close   func()
}

// withNextServer calls use with the connection to the next server, unless it cannot connect.
func (w *world) withNextServer(e *envoy, use func(xdsConn)) {
	s := w.servers[e.nextServer%len(w.servers)]
	e.nextServer++
	if e.conns[s] == nil {
		w.connect(e, s)
	}
	shared := e.conns[s]
	if shared == nil {
		return
	}
	shared.streams++
	ctx, cancel := context.WithCancel(shared.ctx)
	use(xdsConn{shared.ClientConn, ctx, shared.server})
	cancel()
	shared.streams--
	if shared.streams == 0 {
		delete(e.conns, s)
		w.blocking(shared.close)
	}
}

// connect adds a connection to e.conns, unless it fails or the other stream has been faster.
func (w *world) connect(e *envoy, s *server) {
	addr := s.machine.at(xdsPort).String()
	var conn net.Conn
	var err error
	w.blocking(func() {
		dialCtx, cancel := context.WithTimeout(e.process.ctx, xdsConnectTimeout)
		defer cancel()
		conn, err = e.process.net.Dial(dialCtx, "tcp", addr)
	})
	if err != nil {
		return
	}
	if e.conns[s] != nil {
		_ = conn.Close()
		return
	}
	ctx, cancel := context.WithCancel(e.process.ctx)
	w.goroutines.Go(func() {
		defer cancel()
		keepAlive(ctx, conn.(*simnet.Conn))
	})
	security := insecure.NewCredentials()
	if w.hasCA {
		security = credentials.NewTLS(w.tlsConfig(e.machine))
	}
	client, err := grpc.NewClient("passthrough:///"+addr, grpc.WithTransportCredentials(security), grpc.WithDisableRetry(),
		grpc.WithContextDialer(func(context.Context, string) (net.Conn, error) { return conn, nil }))
	w.must(err)
	e.conns[s] = &sharedConn{xdsConn: xdsConn{client, ctx, s.process}, close: func() {
		_ = client.Close()
		_ = conn.Close()
		cancel()
	}}
}

// keepAlive returns when a ping times out. It pings below gRPC, whose own pings are at least 10 s apart.
func keepAlive(ctx context.Context, conn *simnet.Conn) {
	const margin = 10 * time.Millisecond
	for backoff.Sleep(ctx, pingInterval) == nil {
		conn.Probe()
		if backoff.Sleep(ctx, pingTimeout) != nil || conn.StalledFor() > pingTimeout-margin {
			return
		}
	}
}

// discover reconnects with jittered exponential backoff, which any response resets.
func (w *world) discover(e *envoy) {
	for limit := time.Duration(0); ; {
		w.withNextServer(e, func(conn xdsConn) {
			if e.isDynamic {
				w.followDelta(e, conn)
			} else {
				w.followStateOfTheWorld(e, conn)
			}
		})
		if e.source != nil && e.disconnectedAt.IsZero() {
			w.tracef("%s has lost %s", e, e.source.name)
			e.disconnectedAt = time.Now()
			limit = 0
		}
		limit = backoff.Next(limit, minReconnectDelay, maxReconnectDelay)
		if !w.sleepUnlessDone(e.process.ctx, e.machine.dice.between(0, limit)) {
			return
		}
	}
}

// receive waits for the next response, and for the time that Envoy takes to get to it.
func receive[Response any](w *world, e *envoy, conn xdsConn, recv func() (Response, error)) (resp Response, err error) {
	w.blocking(func() { resp, err = recv() })
	if err != nil {
		return resp, err
	}
	w.sleep(w.jitter.between(0, maxApplyDelay))
	if e.source == nil || !e.disconnectedAt.IsZero() {
		w.tracef("%s follows %s", e, conn.server.name)
		e.connectedAt = time.Now()
		e.movedFrom = e.source
	}
	e.source = conn.server
	e.disconnectedAt = time.Time{}
	return resp, e.process.ctx.Err()
}

func (w *world) followStateOfTheWorld(e *envoy, conn xdsConn) {
	var stream discoveryv3.AggregatedDiscoveryService_StreamAggregatedResourcesClient
	var err error
	w.blocking(func() {
		stream, err = discoveryv3.NewAggregatedDiscoveryServiceClient(conn).StreamAggregatedResources(conn.ctx)
	})
	if err != nil {
		return
	}
	for node, nonce := e.node(), ""; ; node = nil {
		// If sending fails, receiving does too.
		_ = stream.Send(&discoveryv3.DiscoveryRequest{
			Node:          node,
			TypeUrl:       endpointsType,
			ResourceNames: services,
			VersionInfo:   e.versions[endpointsType][""],
			ResponseNonce: nonce,
		})
		resp, err := receive(w, e, conn, stream.Recv)
		if err != nil {
			return
		}
		w.applyAssignments(e, resp.GetResources()...)
		w.checkLogins(e)
		e.versions[endpointsType][""] = resp.GetVersionInfo()
		nonce = resp.GetNonce()
	}
}

func (w *world) followDelta(e *envoy, conn xdsConn) {
	var stream discoveryv3.AggregatedDiscoveryService_DeltaAggregatedResourcesClient
	var err error
	w.blocking(func() {
		stream, err = discoveryv3.NewAggregatedDiscoveryServiceClient(conn).DeltaAggregatedResources(conn.ctx)
	})
	if err != nil {
		return
	}
	node := e.node()
	send := func(r *discoveryv3.DeltaDiscoveryRequest) {
		r.Node = node
		node = nil
		_ = stream.Send(r) // If sending fails, receiving does too.
	}
	subscribe := func(typeURL string, names ...string) {
		send(&discoveryv3.DeltaDiscoveryRequest{
			TypeUrl: typeURL, ResourceNamesSubscribe: names, InitialResourceVersions: e.versions[typeURL],
		})
	}
	subscribe(clusterType)
	if names := filter(slices.Collect(maps.Keys(e.assigned)), e.takesEndpoints); len(names) > 0 {
		subscribe(endpointsType, names...)
	}
	subscribe(routesType, envoyconfig.RoutesName)
	for {
		resp, err := receive(w, e, conn, stream.Recv)
		if err != nil {
			return
		}
		added, removed := w.applyDelta(e, resp)
		w.checkLogins(e)
		if len(added)+len(removed) > 0 {
			send(&discoveryv3.DeltaDiscoveryRequest{
				TypeUrl: endpointsType, ResourceNamesSubscribe: added, ResourceNamesUnsubscribe: removed,
			})
		}
		send(&discoveryv3.DeltaDiscoveryRequest{TypeUrl: resp.GetTypeUrl(), ResponseNonce: resp.GetNonce()})
	}
}

func (e *envoy) takesEndpoints(name string) bool {
	_, hasCluster := e.assigned[name]
	return hasCluster && !e.placeholders[name]
}

// applyDelta returns the clusters whose endpoints the Envoy now needs, and those that it no longer needs. Like Envoy, it
// ignores the removal of endpoints or routes.
func (w *world) applyDelta(e *envoy, resp *discoveryv3.DeltaDiscoveryResponse) (added, removed []string) {
	typeURL := resp.GetTypeUrl()
	for _, resource := range resp.GetResources() {
		name := resource.GetName()
		tookEndpoints := e.takesEndpoints(name)
		switch {
		case typeURL == clusterType && w.isPlaceholder(resource.GetResource()):
			w.dropEndpoints(e, name)
			e.placeholders[name] = true
			if tookEndpoints {
				removed = append(removed, name)
			}
		case typeURL == clusterType && !tookEndpoints:
			e.assigned[name] = nil
			delete(e.placeholders, name)
			added = append(added, name)
		case typeURL == endpointsType && !tookEndpoints:
			continue
		case typeURL == endpointsType:
			w.applyAssignments(e, resource.GetResource())
		case typeURL == routesType:
			w.applyRoutes(e, resource.GetResource())
		}
		e.versions[typeURL][name] = resource.GetVersion()
	}
	if typeURL != clusterType {
		return nil, nil
	}
	for _, name := range resp.GetRemovedResources() {
		if e.takesEndpoints(name) {
			removed = append(removed, name)
		}
		w.dropEndpoints(e, name)
		delete(e.assigned, name)
		// Envoy stops reporting the requests that are in flight on a cluster that it has removed.
		maps.DeleteFunc(e.load, func(t target, _ *load) bool { return t.service == envoyconfig.ServiceOf(name) })
		delete(e.versions[clusterType], name)
	}
	return added, removed
}

func (w *world) isPlaceholder(resource *anypb.Any) bool {
	var config clusterv3.Cluster
	w.must(resource.UnmarshalTo(&config))
	return config.GetType() == clusterv3.Cluster_STATIC
}

func (w *world) dropEndpoints(e *envoy, name string) {
	w.setClusters(e, map[string]cluster{name: nil})
	delete(e.versions[endpointsType], name)
}

// applyAssignments applies the assignments that share one version.
func (w *world) applyAssignments(e *envoy, resources ...*anypb.Any) {
	update := make(map[string]cluster)
	for _, resource := range resources {
		var assignment endpointv3.ClusterLoadAssignment
		w.must(resource.UnmarshalTo(&assignment))
		update[assignment.GetClusterName()] = clusterOf(&assignment)
		e.drops[envoyconfig.ServiceOf(assignment.GetClusterName())] = len(assignment.GetPolicy().GetDropOverloads()) > 0
	}
	w.setClusters(e, update)
}

func clusterOf(assignment *endpointv3.ClusterLoadAssignment) cluster {
	next := make(cluster)
	for _, locality := range assignment.GetEndpoints() {
		for _, endpoint := range locality.GetLbEndpoints() {
			socket := endpoint.GetEndpoint().GetAddress().GetSocketAddress()
			addr := netip.AddrPortFrom(netip.MustParseAddr(socket.GetAddress()), uint16(socket.GetPortValue()))
			next[addr] = 0
			// A degraded endpoint is still in service. Envoy would prefer the others, which this model leaves out.
			if health := endpoint.GetHealthStatus(); health <= corev3.HealthStatus_HEALTHY || health == corev3.HealthStatus_DEGRADED {
				next[addr] = max(endpoint.GetLoadBalancingWeight().GetValue(), 1)
			}
		}
	}
	return next
}

// setClusters replaces the endpoints of the named clusters.
func (w *world) setClusters(e *envoy, update map[string]cluster) {
	maps.Copy(e.assigned, update)
	var removed []target
	var updated []string
	growth := 0
	for name := range update {
		service := envoyconfig.ServiceOf(name)
		next := e.endpointsUnderBothNames(service)
		updated = append(updated, service)
		growth += len(next.healthy()) - len(e.clusters[service].healthy())
		for _, addr := range w.setCluster(e, service, next) {
			if !w.mayBeAbandonedName(name) {
				removed = append(removed, target{service, addr})
			}
		}
	}
	for _, t := range removed {
		w.endpointWasRemoved(e, t, -growth-w.countOutOfService(slices.Compact(slices.Sorted(slices.Values(updated)))))
	}
}

func (e *envoy) endpointsUnderBothNames(service string) cluster {
	own, login := e.assigned[service], e.assigned[envoyconfig.LoginCluster(service)]
	if login == nil {
		return own
	}
	both := maps.Clone(login)
	for addr, weight := range own {
		both[addr] = max(both[addr], weight)
	}
	return both
}

func (w *world) setCluster(e *envoy, service string, next cluster) (removed []netip.AddrPort) {
	previous := e.clusters[service]
	e.clusters[service] = next
	added := filter(next.healthy(), func(addr netip.AddrPort) bool { return previous[addr] == 0 })
	removed = filter(previous.healthy(), func(addr netip.AddrPort) bool { return next[addr] == 0 })
	var changes []string
	for _, addr := range added {
		changes = append(changes, "+"+addr.String())
		e.addedAt[target{service, addr}] = time.Now()
		if a := w.latestAppAt(target{service, addr}); a.servedAt.IsZero() {
			a.servedAt = time.Now()
		}
	}
	for _, addr := range removed {
		changes = append(changes, "-"+addr.String())
	}
	if len(changes) > 0 {
		w.tracef("%s gets from %s: %s %s", e, e.source.name, service, strings.Join(changes, " "))
	}
	return removed
}

func (w *world) applyRoutes(e *envoy, resource *anypb.Any) {
	var config routev3.RouteConfiguration
	w.must(resource.UnmarshalTo(&config))
	e.routes = make(map[string]string)
	e.access = make(map[string][]access)
	for _, host := range config.GetVirtualHosts() {
		e.routes[host.GetName()] = ""
		for _, route := range host.GetRoutes() {
			if name := route.GetRoute().GetCluster(); name != "" {
				e.routes[host.GetName()] = envoyconfig.ServiceOf(name)
				e.access[name] = append(e.access[name], accessOf(route))
			}
		}
	}
	w.tracef("%s gets from %s: %s is routed to %q, and %s is open: %t", e, e.source.name, routedHost, e.routes[routedHost],
		protectedService, slices.Contains(e.access[protectedService], toEveryone))
}

func accessOf(route *routev3.Route) access {
	if route.GetTypedPerFilterConfig()[loginFilter] != nil {
		return afterLogin
	}
	return toEveryone
}
