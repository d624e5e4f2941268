package envoyconfig

import (
	"time"

	corev3 "github.com/envoyproxy/go-control-plane/envoy/config/core/v3"
	listenerv3 "github.com/envoyproxy/go-control-plane/envoy/config/listener/v3"
	routerv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/filters/http/router/v3"
	hcmv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/filters/network/http_connection_manager/v3"
	"google.golang.org/protobuf/types/known/durationpb"
	"google.golang.org/protobuf/types/known/wrapperspb"
)

// headersTimeout limits how long a caller may take to send its request headers. Envoy's defaults cover the rest: 15 s
// for a response, 5 minutes for an idle stream, and an hour for an idle connection.
const headersTimeout = 10 * time.Second

// RoutesName is the name of the only RouteConfiguration that EDS servers provide. ("EDS server" is the name of
// rollcall's control plane, which also serves routes, clusters and listeners.) Users' own listeners may subscribe to
// it.
const RoutesName = "rollcall"

// routesTimeout is how long a listener waits for its routes before it opens without them.
const routesTimeout = 15 * time.Second

// UseRDS makes a connection manager fetch its routes from rollcall's control plane over RDS.
func UseRDS(m *hcmv3.HttpConnectionManager) {
	m.RouteSpecifier = &hcmv3.HttpConnectionManager_Rds{
		Rds: &hcmv3.Rds{RouteConfigName: RoutesName, ConfigSource: ADS(routesTimeout)},
	}
}

// Listener returns an HTTP listener with a single connection manager.
func (b *Builder) Listener(
	name string,
	address *corev3.Address,
	manager *hcmv3.HttpConnectionManager,
) *listenerv3.Listener {
	return &listenerv3.Listener{
		Name:         name,
		Address:      address,
		FilterChains: []*listenerv3.FilterChain{{Filters: b.Filters(manager)}},
	}
}

// Filters returns the network filters for a chain that passes connections to manager.
func (b *Builder) Filters(manager *hcmv3.HttpConnectionManager) []*listenerv3.Filter {
	return []*listenerv3.Filter{{
		Name:       "envoy.filters.network.http_connection_manager",
		ConfigType: &listenerv3.Filter_TypedConfig{TypedConfig: b.Any(manager)},
	}}
}

// ConnectionManager returns an HTTP connection manager without routes. The caller must add them.
func (b *Builder) ConnectionManager() *hcmv3.HttpConnectionManager {
	return &hcmv3.HttpConnectionManager{
		StatPrefix: "http",
		HttpFilters: []*hcmv3.HttpFilter{{
			Name:       "envoy.filters.http.router",
			ConfigType: &hcmv3.HttpFilter_TypedConfig{TypedConfig: b.Any(&routerv3.Router{})},
		}},
		// Without this setting, Envoy would trust the client address in X-Forwarded-For.
		UseRemoteAddress:      wrapperspb.Bool(true),
		RequestHeadersTimeout: durationpb.New(headersTimeout),
	}
}
