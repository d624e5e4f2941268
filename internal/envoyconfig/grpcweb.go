package envoyconfig

import (
	routev3 "github.com/envoyproxy/go-control-plane/envoy/config/route/v3"
	"google.golang.org/protobuf/types/known/anypb"
)

const grpcWebFilter = "envoy.filters.http.grpc_web"

// RestrictGRPCWeb makes a listener convert gRPC-Web requests to gRPC only for those clusters of a virtual host for
// which isHTTP2 is true. gRPC does not work over HTTP/1.1, and a service that uses HTTP/1.1 may speak gRPC-Web itself.
// A listener without the filter ignores these settings.
func (b *Builder) RestrictGRPCWeb(host *routev3.VirtualHost, isHTTP2 func(cluster string) bool) {
	// Envoy takes an empty configuration to mean that the filter is on.
	on := &routev3.FilterConfig{Config: &anypb.Any{}}
	b.configureGRPCWeb(&host.TypedPerFilterConfig, &routev3.FilterConfig{Disabled: true})
	for _, route := range host.GetRoutes() {
		if isHTTP2(route.GetRoute().GetCluster()) {
			b.configureGRPCWeb(&route.TypedPerFilterConfig, on)
		}
		for _, share := range route.GetRoute().GetWeightedClusters().GetClusters() {
			if isHTTP2(share.GetName()) {
				b.configureGRPCWeb(&share.TypedPerFilterConfig, on)
			}
		}
	}
}

func (b *Builder) configureGRPCWeb(byFilter *map[string]*anypb.Any, config *routev3.FilterConfig) {
	if *byFilter == nil {
		*byFilter = make(map[string]*anypb.Any)
	}
	(*byFilter)[grpcWebFilter] = b.Any(config)
}
