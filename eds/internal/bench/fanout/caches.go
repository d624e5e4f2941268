package main

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net"
	"net/http"
	"net/netip"
	"slices"
	"time"

	corev3 "github.com/envoyproxy/go-control-plane/envoy/config/core/v3"
	endpointv3 "github.com/envoyproxy/go-control-plane/envoy/config/endpoint/v3"
	discoveryv3 "github.com/envoyproxy/go-control-plane/envoy/service/discovery/v3"
	endpointservicev3 "github.com/envoyproxy/go-control-plane/envoy/service/endpoint/v3"
	"github.com/envoyproxy/go-control-plane/pkg/cache/types"
	cachev3 "github.com/envoyproxy/go-control-plane/pkg/cache/v3"
	"github.com/envoyproxy/go-control-plane/pkg/resource/v3"
	"github.com/envoyproxy/go-control-plane/pkg/server/delta/v3"
	"github.com/envoyproxy/go-control-plane/pkg/server/sotw/v3"
	"github.com/google/uuid"
	"google.golang.org/grpc"
	"google.golang.org/protobuf/types/known/structpb"
	"google.golang.org/protobuf/types/known/wrapperspb"

	"github.com/rollcall-fleet/rollcall/eds/internal/override"
	"github.com/rollcall-fleet/rollcall/eds/internal/override/zoneaware"
	"github.com/rollcall-fleet/rollcall/eds/internal/registry"
	"github.com/rollcall-fleet/rollcall/eds/internal/xds"
	"github.com/rollcall-fleet/rollcall/eds/internal/xds/aperture"
	"github.com/rollcall-fleet/rollcall/eds/internal/xds/ledger"
	"github.com/rollcall-fleet/rollcall/envoy"
	"github.com/rollcall-fleet/rollcall/fleet"
	"github.com/rollcall-fleet/rollcall/internal/limit/debounce"
)

const memberID = "00000000-0000-4000-8000-000000000001"

func serviceName(service int) string { return fmt.Sprintf("s%d", service) }

// markText returns the text form of a mark, a number that identifies one change. The servers in this file put it in a
// tag of a service's first endpoint, where the clients look for it to tell that the change has arrived.
func markText(n int) string { return fmt.Sprintf("%s%07d", markPrefix, n) }

// endpointAddr returns the address of endpoint i. Endpoint 0 sorts first.
func endpointAddr(i int) netip.AddrPort {
	return netip.AddrPortFrom(netip.AddrFrom4([4]byte{10, 100 + byte(i>>16), byte(i >> 8), byte(i)}), 8080)
}

// rollcallServer runs rollcall's own xDS server. The benchmark compares it with libraryServer.
type rollcallServer struct {
	*xds.Server
	clients     *ledger.Ledger
	zoned       bool // Endpoints are spread over zones.
	useAperture bool // Each client receives only 10% of the endpoints (its aperture).
	snapshot    *registry.Snapshot
	pushSeq     uint64 // Sequence number of the latest push. The server starts at 1.
}

// newRollcall returns a server that lets all REST pollers long-poll at once. The default limit is 500 per address, but
// unlike real Envoys, the simulated pollers share one address.
func newRollcall() *rollcallServer { return newRollcallWithOptions(xds.Options{MaxLongPolls: 1_000}) }

// newZoned returns a server whose endpoints are spread over zones by zoneOf.
func newZoned(scope zoneaware.Scope) *rollcallServer {
	r := newRollcallWithOptions(xds.Options{Near: scope})
	r.zoned = true
	return r
}

func newRollcallWithOptions(opts xds.Options) *rollcallServer {
	opts.Ledger = ledger.New(xds.DefaultMaxClients, xds.DefaultMaxNames)
	return &rollcallServer{Server: xds.New(opts), clients: opts.Ledger}
}

// zoneCount is the number of zones that endpoints and clients are spread over with newZoned.
const zoneCount = 3

func zoneOf(i int) string { return fmt.Sprint("zone-", i%zoneCount) }

func (r *rollcallServer) serve(ctx context.Context, lis net.Listener) error { return r.Serve(ctx, lis) }

// ServeHTTP serves REST discovery requests.
func (r *rollcallServer) ServeHTTP(w http.ResponseWriter, req *http.Request) { r.ServeRESTv3(w, req) }

func (r *rollcallServer) load(size dataSize) error {
	services := make([]registry.Service, 0, size.Services)
	for i := range size.Services {
		s := registry.Service{Name: serviceName(i)}
		if r.useAperture {
			s.Aperture = max(size.Endpoints/10, override.MinAperture)
		}
		for j := range size.Endpoints {
			endpoint := &registry.Endpoint{
				Endpoint: fleet.Endpoint{Addr: endpointAddr(j), Weight: 1, Health: fleet.Healthy},
				ID:       uuid.MustParse(memberID),
				Source:   registry.Gossip,
				State:    registry.StateHealthy,
				Served:   true,
			}
			if r.zoned {
				endpoint.Locality.Zone = zoneOf(j)
			}
			s.Endpoints = append(s.Endpoints, endpoint)
		}
		s.Endpoints[0].Tags = map[string]string{"mark": markText(0)}
		services = append(services, s)
	}
	r.snapshot = snapshotWithRoutes(services, nil)
	r.pushSeq = 2 // The server starts at 1, and this update is the next push.
	r.Update(r.snapshot)
	return nil
}

// change sets a new mark on a service. It publishes a new snapshot, which shares all unchanged data with the previous
// one, and returns the time just before it did.
func (r *rollcallServer) change(service, mark int) (time.Time, error) {
	r.snapshot = r.snapshotWithMark(service, mark)
	r.pushSeq++
	at := time.Now()
	r.Update(r.snapshot)
	return at, nil
}

func (r *rollcallServer) snapshotWithMark(service, mark int) *registry.Snapshot {
	snap := *r.snapshot
	snap.Services = slices.Clone(snap.Services)
	i := slices.IndexFunc(snap.Services, func(s registry.Service) bool { return s.Name == serviceName(service) })
	endpoints := slices.Clone(snap.Services[i].Endpoints)
	endpoints[0] = new(*endpoints[0])
	endpoints[0].Tags = map[string]string{"mark": markText(mark)}
	snap.Services[i].Endpoints = endpoints
	return &snap
}

// addEndpoint adds an endpoint to the only service, and returns the time just before it published the change.
func (r *rollcallServer) addEndpoint() (time.Time, error) {
	snap := *r.snapshot
	snap.Services = slices.Clone(snap.Services)
	endpoints := snap.Services[0].Endpoints
	next := *endpoints[1]
	next.Addr = endpoints[len(endpoints)-1].Addr
	// Take the next unused address. With an aperture, skip addresses that the measured Envoy would not receive.
	for first := true; first || (r.useAperture && !isInEnvoysAperture(snap.Services[0], next.Addr)); first = false {
		next.Addr = netip.AddrPortFrom(next.Addr.Addr().Next(), next.Addr.Port())
	}
	snap.Services[0].Endpoints = append(slices.Clone(endpoints), &next)
	r.snapshot = &snap
	r.pushSeq++
	at := time.Now()
	r.Update(r.snapshot)
	return at, nil
}

// isInEnvoysAperture reports whether a new endpoint would be in the subset of s that the real Envoy receives.
func isInEnvoysAperture(s registry.Service, newAddr netip.AddrPort) bool {
	var list []aperture.Endpoint
	for _, e := range s.Endpoints {
		list = append(list, aperture.Endpoint{Addr: e.Addr})
	}
	client := aperture.ClientOf(envoy.DefaultNodeID, netip.AddrFrom4([4]byte{127, 0, 0, 1}))
	return slices.Contains(aperture.NewLayout(append(list, aperture.Endpoint{Addr: newAddr}), s.Aperture).Part(client),
		int32(len(list)))
}

// burst makes the given number of changes, 100 µs apart, and debounces them as the registry's goroutine does: the first
// is published immediately, and those that follow closely are coalesced.
func (r *rollcallServer) burst(service, mark, times int) time.Time {
	var debouncer debounce.Debouncer
	var at time.Time
	start := time.Now()
	for i := range times {
		time.Sleep(time.Until(start.Add(time.Duration(i) * 100 * time.Microsecond)))
		at = time.Now()
		r.snapshot = r.snapshotWithMark(service, mark+i)
		wait := debouncer.Wait(time.Now(), false)
		// No later change would publish the last one, so wait for the debounce delay here.
		if i == times-1 {
			time.Sleep(wait)
			wait = 0
		}
		if wait == 0 {
			r.pushSeq++
			r.Update(r.snapshot)
			debouncer.Flushed(time.Now())
		}
	}
	return at
}

// waitForAcks waits until the given number of clients have acknowledged the latest change, and returns the time at
// which it saw that.
func (r *rollcallServer) waitForAcks(clients int) (time.Time, error) {
	for deadline := time.Now().Add(waitTimeout); time.Now().Before(deadline); time.Sleep(200 * time.Microsecond) {
		if at := time.Now(); r.allAcked(clients) {
			return at, nil
		}
	}
	return time.Time{}, errors.New("not every client has acknowledged")
}

func (r *rollcallServer) allAcked(clients int) bool {
	// Do this cheap check first, because listing a thousand clients takes a millisecond.
	if r.clients.AckedByAll([]string{serviceName(0)})[serviceName(0)] < r.pushSeq {
		return false
	}
	list := r.clients.Clients()
	for _, c := range list {
		if len(c.Services) == 0 {
			return false
		}
		for _, s := range c.Services {
			if s.AckedSeq < r.pushSeq {
				return false
			}
		}
	}
	return len(list) == clients
}

// newAssignment returns the resource that go-control-plane's caches serve. It has the same fields that rollcall sends.
func newAssignment(serviceIndex, endpointCount, mark int) *endpointv3.ClusterLoadAssignment {
	group := &endpointv3.LocalityLbEndpoints{LoadBalancingWeight: wrapperspb.UInt32(uint32(endpointCount))}
	for i := range endpointCount {
		lb := map[string]*structpb.Value{"canary": structpb.NewBoolValue(false)}
		if i == 0 {
			lb["mark"] = structpb.NewStringValue(markText(mark))
		}
		group.LbEndpoints = append(group.LbEndpoints, &endpointv3.LbEndpoint{
			HostIdentifier: &endpointv3.LbEndpoint_Endpoint{Endpoint: &endpointv3.Endpoint{
				Address: &corev3.Address{Address: &corev3.Address_SocketAddress{SocketAddress: &corev3.SocketAddress{
					Address:       endpointAddr(i).Addr().String(),
					PortSpecifier: &corev3.SocketAddress_PortValue{PortValue: uint32(endpointAddr(i).Port())},
				}}},
			}},
			HealthStatus:        corev3.HealthStatus_HEALTHY,
			LoadBalancingWeight: wrapperspb.UInt32(1),
			Metadata: &corev3.Metadata{FilterMetadata: map[string]*structpb.Struct{
				"envoy.lb": {Fields: lb},
				"rollcall": {Fields: map[string]*structpb.Value{"id": structpb.NewStringValue(memberID)}},
			}},
		})
	}
	return &endpointv3.ClusterLoadAssignment{
		ClusterName: serviceName(serviceIndex),
		Endpoints:   []*endpointv3.LocalityLbEndpoints{group},
	}
}

// libraryServer runs go-control-plane's server with one of that library's caches.
type libraryServer struct {
	cache         cachev3.Cache
	endpointCount int
	// setAssignments stores assignments in the cache. A SnapshotCache uses the mark as the snapshot's version.
	setAssignments func(changed map[string]types.Resource, mark int) error

	changes int        // Number of changes, counting the initial load.
	acks    ackCounter // Counts only state-of-the-world streams.
}

func newLinear() *libraryServer {
	linear := cachev3.NewLinearCache(resource.EndpointType)
	return &libraryServer{cache: linear, setAssignments: func(changed map[string]types.Resource, _ int) error {
		return linear.UpdateResources(changed, nil)
	}}
}

// newSnapshot returns a server with a SnapshotCache in which all clients share one snapshot.
func newSnapshot() *libraryServer {
	all := make(map[string]types.Resource)
	snapshots := cachev3.NewSnapshotCache(false, oneNode{}, nil)
	return &libraryServer{cache: snapshots, setAssignments: func(changed map[string]types.Resource, mark int) error {
		list := make([]types.Resource, 0, len(all))
		maps.Copy(all, changed)
		for _, r := range all {
			list = append(list, r)
		}
		snap, err := cachev3.NewSnapshot(fmt.Sprint(mark),
			map[resource.Type][]types.Resource{resource.EndpointType: list})
		if err != nil {
			return err
		}
		return snapshots.SetSnapshot(context.Background(), oneNode{}.ID(nil), snap)
	}}
}

// oneNode maps all clients to the same node ID, so that they share a snapshot.
type oneNode struct{}

// ID implements cachev3.NodeHash.
func (oneNode) ID(*corev3.Node) string { return "all" }

func (l *libraryServer) serve(ctx context.Context, lis net.Listener) error {
	s := grpc.NewServer(grpc.MaxConcurrentStreams(10_000))
	service := xdsServices{sotw: sotw.NewServer(ctx, l.cache, &l.acks), delta: delta.NewServer(ctx, l.cache, nil)}
	endpointservicev3.RegisterEndpointDiscoveryServiceServer(s, service)
	discoveryv3.RegisterAggregatedDiscoveryServiceServer(s, service)
	context.AfterFunc(ctx, s.Stop)
	return s.Serve(lis)
}

type xdsServices struct {
	endpointservicev3.UnimplementedEndpointDiscoveryServiceServer
	discoveryv3.UnimplementedAggregatedDiscoveryServiceServer
	sotw  sotw.Server
	delta delta.Server
}

func (e xdsServices) StreamEndpoints(stream endpointservicev3.EndpointDiscoveryService_StreamEndpointsServer) error {
	return e.sotw.StreamHandler(stream, resource.EndpointType)
}

func (e xdsServices) DeltaEndpoints(stream endpointservicev3.EndpointDiscoveryService_DeltaEndpointsServer) error {
	return e.delta.DeltaStreamHandler(stream, resource.EndpointType)
}

func (e xdsServices) DeltaAggregatedResources(
	stream discoveryv3.AggregatedDiscoveryService_DeltaAggregatedResourcesServer,
) error {
	return e.delta.DeltaStreamHandler(stream, resource.AnyType)
}

func (l *libraryServer) load(size dataSize) error {
	l.endpointCount, l.changes = size.Endpoints, 1
	all := make(map[string]types.Resource)
	for i := range size.Services {
		all[serviceName(i)] = newAssignment(i, size.Endpoints, 0)
	}
	return l.setAssignments(all, 0)
}

func (l *libraryServer) change(service, mark int) (time.Time, error) {
	changed := map[string]types.Resource{serviceName(service): newAssignment(service, l.endpointCount, mark)}
	at := time.Now()
	return at, l.setAssignments(changed, mark)
}
