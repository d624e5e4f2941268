//go:build ignore

// Snapshots is an EDS server built on go-control-plane's SnapshotCache. It serves a single assignment, which Envoy
// rejects (NACKs).
package main

import (
	"context"
	"fmt"
	"net"

	core "github.com/envoyproxy/go-control-plane/envoy/config/core/v3"
	endpoint "github.com/envoyproxy/go-control-plane/envoy/config/endpoint/v3"
	eds "github.com/envoyproxy/go-control-plane/envoy/service/endpoint/v3"
	"github.com/envoyproxy/go-control-plane/pkg/cache/types"
	"github.com/envoyproxy/go-control-plane/pkg/cache/v3"
	"github.com/envoyproxy/go-control-plane/pkg/resource/v3"
	"github.com/envoyproxy/go-control-plane/pkg/server/delta/v3"
	"github.com/envoyproxy/go-control-plane/pkg/server/sotw/v3"
	"google.golang.org/grpc"
	"google.golang.org/protobuf/types/known/wrapperspb"
)

type service struct {
	eds.UnimplementedEndpointDiscoveryServiceServer
	sotw  sotw.Server
	delta delta.Server
}

func (s service) StreamEndpoints(stream eds.EndpointDiscoveryService_StreamEndpointsServer) error {
	return s.sotw.StreamHandler(stream, resource.EndpointType)
}

func (s service) DeltaEndpoints(stream eds.EndpointDiscoveryService_DeltaEndpointsServer) error {
	return s.delta.DeltaStreamHandler(stream, resource.EndpointType)
}

func main() {
	ctx := context.Background()
	address := &core.Address{Address: &core.Address_SocketAddress{SocketAddress: &core.SocketAddress{
		Address: "127.0.0.1", PortSpecifier: &core.SocketAddress_PortValue{PortValue: 9}}}}
	refused := &endpoint.ClusterLoadAssignment{ClusterName: "svc", Endpoints: []*endpoint.LocalityLbEndpoints{{
		LbEndpoints: []*endpoint.LbEndpoint{{LoadBalancingWeight: wrapperspb.UInt32(0),
			HostIdentifier: &endpoint.LbEndpoint_Endpoint{Endpoint: &endpoint.Endpoint{Address: address}}}}}}}
	snapshot, err := cache.NewSnapshot("1", map[resource.Type][]types.Resource{resource.EndpointType: {refused}})
	if err != nil {
		panic(err)
	}
	snapshots := cache.NewSnapshotCache(false, cache.IDHash{}, nil)
	if err := snapshots.SetSnapshot(ctx, "n", snapshot); err != nil {
		panic(err)
	}
	s := grpc.NewServer()
	eds.RegisterEndpointDiscoveryServiceServer(s,
		service{sotw: sotw.NewServer(ctx, snapshots, nil), delta: delta.NewServer(ctx, snapshots, nil)})
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		panic(err)
	}
	fmt.Println(l.Addr().(*net.TCPAddr).Port)
	panic(s.Serve(l))
}
