package xds

import (
	"strings"

	clusterservicev3 "github.com/envoyproxy/go-control-plane/envoy/service/cluster/v3"
	discoveryv3 "github.com/envoyproxy/go-control-plane/envoy/service/discovery/v3"
	endpointservicev3 "github.com/envoyproxy/go-control-plane/envoy/service/endpoint/v3"
	listenerservicev3 "github.com/envoyproxy/go-control-plane/envoy/service/listener/v3"
	loadstatsv3 "github.com/envoyproxy/go-control-plane/envoy/service/load_stats/v3"
	routeservicev3 "github.com/envoyproxy/go-control-plane/envoy/service/route/v3"
	resourcev3 "github.com/envoyproxy/go-control-plane/pkg/resource/v3"
	"google.golang.org/grpc"

	"github.com/rollcall-fleet/rollcall/eds/internal/xds/assignment"
	"github.com/rollcall-fleet/rollcall/eds/internal/xds/ledger"
	"github.com/rollcall-fleet/rollcall/eds/internal/xds/routing"
)

// registerDiscovery registers the aggregated discovery service, the discovery service for each resource type, and the
// load reporting service. The discovery services below all use the same handlers, and differ only in the transport name
// and the resource type URL (such as routing.ClusterURL) that they pass on.
func (s *Server) registerDiscovery(server *grpc.Server) {
	discoveryv3.RegisterAggregatedDiscoveryServiceServer(server, aggregatedService{server: s})
	endpointservicev3.RegisterEndpointDiscoveryServiceServer(server, endpointService{server: s})
	clusterservicev3.RegisterClusterDiscoveryServiceServer(server, clusterService{server: s})
	listenerservicev3.RegisterListenerDiscoveryServiceServer(server, listenerService{server: s})
	routeservicev3.RegisterRouteDiscoveryServiceServer(server, routeService{server: s})
	loadstatsv3.RegisterLoadReportingServiceServer(server, loadService{server: s})
}

// isDiscovery reports whether a full gRPC method name belongs to a discovery service.
func isDiscovery(method string) bool {
	service, _, _ := strings.Cut(strings.TrimPrefix(method, "/"), "/")
	return strings.HasPrefix(service, "envoy.service.") && strings.HasSuffix(service, "DiscoveryService")
}

type endpointService struct {
	endpointservicev3.UnimplementedEndpointDiscoveryServiceServer
	server *Server
}

// StreamEndpoints serves state-of-the-world EDS.
func (e endpointService) StreamEndpoints(stream endpointservicev3.EndpointDiscoveryService_StreamEndpointsServer) error {
	return e.server.serveSotw(stream, ledger.TransportEDS, assignment.TypeURL)
}

// DeltaEndpoints serves delta EDS.
func (e endpointService) DeltaEndpoints(stream endpointservicev3.EndpointDiscoveryService_DeltaEndpointsServer) error {
	return e.server.serveDelta(stream, ledger.TransportDeltaEDS, assignment.TypeURL)
}

type aggregatedService struct {
	discoveryv3.UnimplementedAggregatedDiscoveryServiceServer
	server *Server
}

// StreamAggregatedResources serves state-of-the-world ADS.
func (a aggregatedService) StreamAggregatedResources(
	stream discoveryv3.AggregatedDiscoveryService_StreamAggregatedResourcesServer,
) error {
	return a.server.serveSotw(stream, ledger.TransportADS, resourcev3.AnyType)
}

// DeltaAggregatedResources serves delta ADS.
func (a aggregatedService) DeltaAggregatedResources(
	stream discoveryv3.AggregatedDiscoveryService_DeltaAggregatedResourcesServer,
) error {
	return a.server.serveDelta(stream, ledger.TransportDeltaADS, resourcev3.AnyType)
}

type clusterService struct {
	clusterservicev3.UnimplementedClusterDiscoveryServiceServer
	server *Server
}

// StreamClusters serves state-of-the-world CDS.
func (s clusterService) StreamClusters(stream clusterservicev3.ClusterDiscoveryService_StreamClustersServer) error {
	return s.server.serveSotw(stream, ledger.TransportCDS, routing.ClusterURL)
}

// DeltaClusters serves delta CDS.
func (s clusterService) DeltaClusters(stream clusterservicev3.ClusterDiscoveryService_DeltaClustersServer) error {
	return s.server.serveDelta(stream, ledger.TransportDeltaCDS, routing.ClusterURL)
}

type listenerService struct {
	listenerservicev3.UnimplementedListenerDiscoveryServiceServer
	server *Server
}

// StreamListeners serves state-of-the-world LDS.
func (s listenerService) StreamListeners(stream listenerservicev3.ListenerDiscoveryService_StreamListenersServer) error {
	return s.server.serveSotw(stream, ledger.TransportLDS, routing.ListenerURL)
}

// DeltaListeners serves delta LDS.
func (s listenerService) DeltaListeners(stream listenerservicev3.ListenerDiscoveryService_DeltaListenersServer) error {
	return s.server.serveDelta(stream, ledger.TransportDeltaLDS, routing.ListenerURL)
}

type routeService struct {
	routeservicev3.UnimplementedRouteDiscoveryServiceServer
	server *Server
}

// StreamRoutes serves state-of-the-world RDS.
func (s routeService) StreamRoutes(stream routeservicev3.RouteDiscoveryService_StreamRoutesServer) error {
	return s.server.serveSotw(stream, ledger.TransportRDS, routing.RoutesURL)
}

// DeltaRoutes serves delta RDS.
func (s routeService) DeltaRoutes(stream routeservicev3.RouteDiscoveryService_DeltaRoutesServer) error {
	return s.server.serveDelta(stream, ledger.TransportDeltaRDS, routing.RoutesURL)
}
