package envoyconfig

import (
	routev3 "github.com/envoyproxy/go-control-plane/envoy/config/route/v3"
)

const grpcWebFilter = "envoy.filters.http.grpc_web"

// RestrictGRPCWeb makes a listener convert gRPC-Web requests to gRPC only for those clusters of a virtual host for
// which isHTTP2 is true. gRPC does not work over HTTP/1.1, and a service that uses HTTP/1.1 may speak gRPC-Web itself.
// A listener without the filter ignores these settings.
func (b *Builder) RestrictGRPCWeb(host *routev3.VirtualHost, isHTTP2 func(cluster string) bool) {
	b.configureFilter(&host.TypedPerFilterConfig, grpcWebFilter, &routev3.FilterConfig{Disabled: true})
	for _, route := range host.GetRoutes() {
		if isHTTP2(route.GetRoute().GetCluster()) {
			b.configureFilter(&route.TypedPerFilterConfig, grpcWebFilter, filterOn())
		}
		for _, share := range route.GetRoute().GetWeightedClusters().GetClusters() {
			if isHTTP2(share.GetName()) {
				b.configureFilter(&share.TypedPerFilterConfig, grpcWebFilter, filterOn())
			}
		}
	}
}
