package envoy

import (
	"fmt"
	"time"

	accesslogv3 "github.com/envoyproxy/go-control-plane/envoy/config/accesslog/v3"
	mutationv3 "github.com/envoyproxy/go-control-plane/envoy/config/common/mutation_rules/v3"
	corev3 "github.com/envoyproxy/go-control-plane/envoy/config/core/v3"
	listenerv3 "github.com/envoyproxy/go-control-plane/envoy/config/listener/v3"
	streamv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/access_loggers/stream/v3"
	grpcwebv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/filters/http/grpc_web/v3"
	headersv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/filters/http/header_mutation/v3"
	proxyprotocolv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/filters/listener/proxy_protocol/v3"
	tlsinspectorv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/filters/listener/tls_inspector/v3"
	hcmv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/filters/network/http_connection_manager/v3"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/durationpb"
	"google.golang.org/protobuf/types/known/wrapperspb"
)

// Per-client limits for an edge proxy. They add to those of envoyconfig.ConnectionManager, and to Envoy's default of
// 100 headers totalling 60 KiB.
const (
	// handshakeTimeout limits the TLS handshake. Envoy has no limit by default.
	handshakeTimeout = 10 * time.Second

	// idleTimeout closes connections that have no requests. Load balancers in front of Envoy keep idle connections for
	// up to 10 minutes, and can lose a request if Envoy closes one first.
	idleTimeout = 15 * time.Minute

	// These match Go's HTTP/2 server. With Envoy's defaults, one connection can buffer 24 MiB when a service is slow.
	maxStreams      = 250
	http2WindowSize = 1 << 20
)

// accessLogFormat records the caller, the request and the endpoint that handled it. Envoy's default format has neither
// the scheme nor the caller's TCP address.
const accessLogFormat = "%START_TIME(%F %T.%3f)% %DOWNSTREAM_REMOTE_ADDRESS_WITHOUT_PORT% %REQ(:METHOD)% " +
	"%REQ(:SCHEME)%://%REQ(:AUTHORITY)%%REQ(X-ENVOY-ORIGINAL-PATH?:PATH)% " +
	"%PROTOCOL% %RESPONSE_CODE% %BYTES_SENT%B %DURATION%ms %UPSTREAM_CLUSTER% %UPSTREAM_HOST% %RESPONSE_FLAGS%\n"

// edgeConnectionManager returns a connection manager, without routes, for untrusted callers. A caller's address is
// taken from its connection and never from X-Forwarded-For. Services receive that address as the last entry of the
// header.
func (b *builder) edgeConnectionManager() *hcmv3.HttpConnectionManager {
	manager := b.ConnectionManager()
	manager.CommonHttpProtocolOptions = &corev3.HttpProtocolOptions{IdleTimeout: durationpb.New(idleTimeout)}
	manager.Http2ProtocolOptions = &corev3.Http2ProtocolOptions{
		MaxConcurrentStreams:        wrapperspb.UInt32(maxStreams),
		InitialStreamWindowSize:     wrapperspb.UInt32(http2WindowSize),
		InitialConnectionWindowSize: wrapperspb.UInt32(http2WindowSize),
	}
	// Route /api/../admin as /admin, because that is how a service would interpret it.
	manager.NormalizePath = wrapperspb.Bool(true)
	// Leave the service's Server header unchanged, as if there were no proxy.
	manager.ServerHeaderTransformation = hcmv3.HttpConnectionManager_PASS_THROUGH
	if b.AccessLog {
		manager.AccessLog = []*accesslogv3.AccessLog{{
			Name: "envoy.access_loggers.stdout",
			ConfigType: &accesslogv3.AccessLog_TypedConfig{TypedConfig: b.Any(&streamv3.StdoutAccessLog{
				AccessLogFormat: &streamv3.StdoutAccessLog_LogFormat{LogFormat: &corev3.SubstitutionFormatString{
					Format: &corev3.SubstitutionFormatString_TextFormatSource{TextFormatSource: &corev3.DataSource{
						Specifier: &corev3.DataSource_InlineString{InlineString: accessLogFormat},
					}},
				}},
			})},
		}}
	}
	return manager
}

// addOptionalFilters prepends the HSTS and gRPC-Web filters if they are enabled.
func (b *builder) addOptionalFilters(manager *hcmv3.HttpConnectionManager) {
	var filters []*hcmv3.HttpFilter
	add := func(name string, config proto.Message) {
		filters = append(filters,
			&hcmv3.HttpFilter{Name: name, ConfigType: &hcmv3.HttpFilter_TypedConfig{TypedConfig: b.Any(config)}})
	}
	if b.HTTPS.HSTS > 0 {
		add("envoy.filters.http.header_mutation", &headersv3.HeaderMutation{Mutations: &headersv3.Mutations{
			ResponseMutations: []*mutationv3.HeaderMutation{{Action: &mutationv3.HeaderMutation_Append{Append: &corev3.HeaderValueOption{
				Header: &corev3.HeaderValue{
					Key:   "strict-transport-security",
					Value: fmt.Sprintf("max-age=%d", b.HTTPS.HSTS/time.Second),
				},
				// A service may set a stricter policy of its own.
				AppendAction: corev3.HeaderValueOption_ADD_IF_ABSENT,
			}}}},
		}})
	}
	if b.HTTPS.GRPCWeb {
		add("envoy.filters.http.grpc_web", &grpcwebv3.GrpcWeb{})
	}
	manager.HttpFilters = append(filters, manager.HttpFilters...)
}

// proxyProtocolFilters returns the listener filter that reads the caller's address from the PROXY protocol, if enabled.
func (b *builder) proxyProtocolFilters() []*listenerv3.ListenerFilter {
	if !b.HTTPS.ProxyProtocol {
		return nil
	}
	return []*listenerv3.ListenerFilter{
		b.listenerFilter("envoy.filters.listener.proxy_protocol", &proxyprotocolv3.ProxyProtocol{}),
	}
}

// tlsInspector returns the listener filter that reads the server name (SNI) from the TLS handshake.
func (b *builder) tlsInspector() *listenerv3.ListenerFilter {
	return b.listenerFilter("envoy.filters.listener.tls_inspector", &tlsinspectorv3.TlsInspector{})
}

func (b *builder) listenerFilter(name string, config proto.Message) *listenerv3.ListenerFilter {
	return &listenerv3.ListenerFilter{
		Name:       name,
		ConfigType: &listenerv3.ListenerFilter_TypedConfig{TypedConfig: b.Any(config)},
	}
}
