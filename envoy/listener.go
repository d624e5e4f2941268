package envoy

import (
	accesslogv3 "github.com/envoyproxy/go-control-plane/envoy/config/accesslog/v3"
	listenerv3 "github.com/envoyproxy/go-control-plane/envoy/config/listener/v3"
	routev3 "github.com/envoyproxy/go-control-plane/envoy/config/route/v3"
	streamv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/access_loggers/stream/v3"
	hcmv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/filters/network/http_connection_manager/v3"

	"github.com/rollcall-fleet/rollcall/internal/envoyconfig"
)

// listener returns the plain HTTP listener of a bootstrap that lists its services.
func (b *builder) listener() *listenerv3.Listener {
	manager := b.ConnectionManager()
	b.SelectByHeader(manager, b.Subsets)
	manager.RouteSpecifier = &hcmv3.HttpConnectionManager_RouteConfig{RouteConfig: b.routes()}
	manager.AccessLog = b.accessLog()
	return b.Builder.Listener("http", socketAddress(b.Options.Listener), manager)
}

// routes returns a virtual host for each service, selected by the Host header. The first service gets every request
// that matches no other.
func (b *builder) routes() *routev3.RouteConfiguration {
	config := &routev3.RouteConfiguration{Name: "services"}
	for i, service := range b.Services {
		domains := []string{service, service + ":*"}
		if i == 0 {
			domains = []string{"*"}
		}
		config.VirtualHosts = append(config.VirtualHosts, &routev3.VirtualHost{
			Name:    clusterName(i, service),
			Domains: domains,
			Routes:  b.routesTo(clusterName(i, service)),
		})
	}
	return config
}

func (b *builder) routesTo(cluster string) []*routev3.Route {
	if b.NoRetries {
		return []*routev3.Route{envoyconfig.Route(cluster)}
	}
	return b.Routes(cluster)
}

func (b *builder) accessLog() []*accesslogv3.AccessLog {
	if !b.AccessLog {
		return nil
	}
	return []*accesslogv3.AccessLog{{
		Name:       "envoy.access_loggers.stdout",
		ConfigType: &accesslogv3.AccessLog_TypedConfig{TypedConfig: b.Any(&streamv3.StdoutAccessLog{})},
	}}
}
