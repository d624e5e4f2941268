package envoyconfig

import (
	"math"
	"time"

	clusterv3 "github.com/envoyproxy/go-control-plane/envoy/config/cluster/v3"
	corev3 "github.com/envoyproxy/go-control-plane/envoy/config/core/v3"
	httpv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/upstreams/http/v3"
	"google.golang.org/protobuf/types/known/anypb"
	"google.golang.org/protobuf/types/known/durationpb"
	"google.golang.org/protobuf/types/known/wrapperspb"
)

// DefaultConnectTimeout is the default timeout for connecting to an endpoint. An application with a full accept queue
// drops connection attempts, and Linux repeats them after a second, so the timeout must be longer than that. It is no
// longer than necessary, because it also delays the retry of a request to a machine that is gone.
const DefaultConnectTimeout = 1100 * time.Millisecond

// endpointIdleTimeout closes an unused HTTP/1.1 connection before the application does, because a request that is sent
// while the application closes the connection is lost. gunicorn closes such connections after 2 s, and uvicorn and
// Node.js after 5 s. Envoy 1.36 also applies this timeout while it connects, so it must not be shorter than
// DefaultConnectTimeout. With that version, it also caps a longer --connect-timeout.
const endpointIdleTimeout = DefaultConnectTimeout + 150*time.Millisecond

// TCP keepalive ends a request 25 s after its endpoint's machine has vanished. HTTP/2 pings cannot be used, because
// gRPC servers disconnect clients that ping often. Nor can TCP_USER_TIMEOUT, which breaks uploads to slow readers.
//
// Package lostpeer recognizes a connection to an endpoint by these values. They must not change, because its Envoy may
// have them from a saved bootstrap or from an EDS server of another release.
const (
	EndpointKeepaliveIdleSeconds     = 10
	EndpointKeepaliveIntervalSeconds = 5
	EndpointKeepaliveProbes          = 3
)

// All callers share an HTTP/2 connection to an endpoint. A caller that stops reading uses up one stream window's worth
// of the connection's window. The connection's window therefore has room for all 1,024 streams that Envoy opens on a
// connection.
const (
	endpointStreamWindow     = 1 << 20
	endpointConnectionWindow = math.MaxInt32
)

// endpointBufferLimit limits what Envoy buffers on an HTTP/1.1 connection to an endpoint. One HTTP/2 caller can have many
// stalled requests, each with such a connection, and Envoy's default would let each of them hold 1 MiB.
const endpointBufferLimit = 32 << 10

// maxHeaders limits the number of headers in a request or a response. Envoy's default of 100 is too low, because each
// cookie counts as a header over HTTP/2, as does each Set-Cookie. Their total size is still limited to 60 KiB.
const maxHeaders = 400

// ConfigureConnections sets how Envoy connects to the endpoints of a cluster, which speak either HTTP/2 or HTTP/1.1.
// These settings mean nothing to proxyless gRPC clients.
func (b *Builder) ConfigureConnections(c *clusterv3.Cluster, isHTTP2 bool) {
	c.UpstreamConnectionOptions = &clusterv3.UpstreamConnectionOptions{TcpKeepalive: &corev3.TcpKeepalive{
		KeepaliveTime:     wrapperspb.UInt32(EndpointKeepaliveIdleSeconds),
		KeepaliveInterval: wrapperspb.UInt32(EndpointKeepaliveIntervalSeconds),
		KeepaliveProbes:   wrapperspb.UInt32(EndpointKeepaliveProbes),
	}}
	common := &corev3.HttpProtocolOptions{MaxHeadersCount: wrapperspb.UInt32(maxHeaders)}
	if isHTTP2 {
		// An HTTP/2 server announces that it is closing a connection, so idle connections can stay open.
		b.setProtocol(c, common, explicitHTTP2(&corev3.Http2ProtocolOptions{
			InitialStreamWindowSize:     wrapperspb.UInt32(endpointStreamWindow),
			InitialConnectionWindowSize: wrapperspb.UInt32(endpointConnectionWindow),
		}))
		return
	}
	c.PerConnectionBufferLimitBytes = wrapperspb.UInt32(endpointBufferLimit)
	common.IdleTimeout = durationpb.New(endpointIdleTimeout)
	b.setProtocol(c, common, &httpv3.HttpProtocolOptions_ExplicitHttpConfig{
		ProtocolConfig: &httpv3.HttpProtocolOptions_ExplicitHttpConfig_HttpProtocolOptions{
			HttpProtocolOptions: &corev3.Http1ProtocolOptions{},
		},
	})
}

// MaxRetransmitTimeout returns a bind configuration that caps the time between TCP's retransmissions. EDS servers must
// never send it, because Envoy fails every connection if its kernel does not know the option.
func MaxRetransmitTimeout(millis int64) *corev3.BindConfig {
	return &corev3.BindConfig{
		SocketOptions: []*corev3.SocketOption{socketOption("TCP_RTO_MAX_MS", ipprotoTCP, 44, millis)},
	}
}

// UseHTTP2 makes Envoy use HTTP/2 for a cluster's connections, with or without TLS.
func (b *Builder) UseHTTP2(c *clusterv3.Cluster, o *corev3.Http2ProtocolOptions) {
	b.setProtocol(c, nil, explicitHTTP2(o))
}

func explicitHTTP2(o *corev3.Http2ProtocolOptions) *httpv3.HttpProtocolOptions_ExplicitHttpConfig {
	return &httpv3.HttpProtocolOptions_ExplicitHttpConfig{
		ProtocolConfig: &httpv3.HttpProtocolOptions_ExplicitHttpConfig_Http2ProtocolOptions{Http2ProtocolOptions: o},
	}
}

func (b *Builder) setProtocol(
	c *clusterv3.Cluster,
	common *corev3.HttpProtocolOptions,
	protocol *httpv3.HttpProtocolOptions_ExplicitHttpConfig,
) {
	c.TypedExtensionProtocolOptions = map[string]*anypb.Any{
		"envoy.extensions.upstreams.http.v3.HttpProtocolOptions": b.Any(&httpv3.HttpProtocolOptions{
			CommonHttpProtocolOptions: common,
			UpstreamProtocolOptions:   &httpv3.HttpProtocolOptions_ExplicitHttpConfig_{ExplicitHttpConfig: protocol},
		}),
	}
}
