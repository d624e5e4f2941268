package healthcheck

import (
	"context"
	"crypto/tls"
	"net"
)

// EndpointTLS returns the TLS settings for checking an endpoint whose protocol is HTTPS. Like Envoy, a check does not
// verify the certificate, because endpoints are known only by their addresses.
func EndpointTLS() *tls.Config {
	return &tls.Config{InsecureSkipVerify: true, MinVersion: tls.VersionTLS12} // #nosec G402 -- see above
}

// StartTLS performs the handshake with such an endpoint. It closes conn if that fails.
func StartTLS(ctx context.Context, conn net.Conn) (net.Conn, error) {
	secured := tls.Client(conn, EndpointTLS())
	if err := secured.HandshakeContext(ctx); err != nil {
		_ = conn.Close()
		return nil, err
	}
	return secured, nil
}
