package envoyconfig

import (
	"time"

	clusterv3 "github.com/envoyproxy/go-control-plane/envoy/config/cluster/v3"
	corev3 "github.com/envoyproxy/go-control-plane/envoy/config/core/v3"
	tlsv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/transport_sockets/tls/v3"
	"google.golang.org/protobuf/types/known/durationpb"
)

const (
	// tlsConnectTimeout includes the handshake, which a busy application begins only when it takes the connection from
	// its listen backlog. Envoy 1.36 gives up earlier, at endpointIdleTimeout.
	tlsConnectTimeout = 30 * time.Second
	// tlsSYNRetries makes Linux give up on a machine that is gone after 3 s, long before tlsConnectTimeout.
	tlsSYNRetries = 1
)

// UseTLS makes Envoy connect to a cluster's endpoints with TLS. It does not verify their certificates, because endpoints
// are known only by their addresses.
func (b *Builder) UseTLS(c *clusterv3.Cluster) {
	c.ConnectTimeout = durationpb.New(tlsConnectTimeout)
	c.UpstreamBindConfig = &corev3.BindConfig{
		SocketOptions: []*corev3.SocketOption{socketOption("TCP_SYNCNT", ipprotoTCP, 7, tlsSYNRetries)},
	}
	c.TransportSocket = &corev3.TransportSocket{
		Name: "envoy.transport_sockets.tls",
		ConfigType: &corev3.TransportSocket_TypedConfig{TypedConfig: b.Any(&tlsv3.UpstreamTlsContext{
			CommonTlsContext: &tlsv3.CommonTlsContext{
				TlsParams:     endpointTLSParameters(),
				AlpnProtocols: []string{"http/1.1"},
			},
		})},
	}
}

// endpointTLSParameters returns what Envoy offers to an endpoint. Its defaults are narrower than those of Go, so an
// endpoint could pass its health checks and still be unreachable. Each list begins with Envoy's defaults.
func endpointTLSParameters() *tlsv3.TlsParameters {
	return &tlsv3.TlsParameters{
		TlsMaximumProtocolVersion: tlsv3.TlsParameters_TLSv1_3,
		EcdhCurves:                []string{"X25519", "P-256", "P-384", "P-521"},
		SignatureAlgorithms: []string{
			"ecdsa_secp256r1_sha256", "rsa_pss_rsae_sha256", "rsa_pkcs1_sha256",
			"ecdsa_secp384r1_sha384", "rsa_pss_rsae_sha384", "rsa_pkcs1_sha384",
			"rsa_pss_rsae_sha512", "rsa_pkcs1_sha512", "rsa_pkcs1_sha1",
			"ecdsa_secp521r1_sha512", "ed25519",
		},
		// These apply only to TLS 1.2.
		CipherSuites: []string{
			"ECDHE-ECDSA-AES128-GCM-SHA256", "ECDHE-RSA-AES128-GCM-SHA256",
			"ECDHE-ECDSA-CHACHA20-POLY1305", "ECDHE-RSA-CHACHA20-POLY1305",
			"ECDHE-ECDSA-AES256-GCM-SHA384", "ECDHE-RSA-AES256-GCM-SHA384",
			"ECDHE-ECDSA-AES128-SHA", "ECDHE-RSA-AES128-SHA", "ECDHE-ECDSA-AES256-SHA", "ECDHE-RSA-AES256-SHA",
		},
	}
}
