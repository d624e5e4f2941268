package joinserver

import (
	"context"
	"crypto/tls"
	"errors"
	"net"
	"sync"
	"sync/atomic"
	"time"
)

// connRegistry tracks each machine's open connections, so that revoking a machine can close them whatever their
// protocol.
type connRegistry struct {
	mu sync.Mutex
	// Connections by machine key ID, which is a hash of the machine's public key.
	byKey map[string]map[*trackedConn]bool
	// The certificates that were presented since the last call of RecordContacts, by key ID.
	presented map[string]Machine
}

// CertVerifier secures the server's ports. It authenticates machines by their client certificates, and rejects and
// disconnects revoked ones.
type CertVerifier struct {
	Authority *Authority
	Store     *Store
	Restore   *RestoreMonitor // It may be nil.
	conns     connRegistry
	retired   atomic.Bool // See IsRetired.
	recordMu  sync.Mutex  // Makes RecordContacts wait for a concurrent call.
}

// Listener wraps lis so that a machine's connections are closed when it is revoked. The TLS layer must wrap the result
// directly.
func (v *CertVerifier) Listener(lis net.Listener) net.Listener {
	return trackingListener{lis, &v.conns}
}

type trackingListener struct {
	net.Listener
	registry *connRegistry
}

// Accept implements net.Listener.
func (l trackingListener) Accept() (net.Conn, error) {
	c, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	return &trackedConn{Conn: c, registry: l.registry}, nil
}

type trackedConn struct {
	net.Conn
	registry *connRegistry

	// Guarded by registry.mu.
	key    string // The machine's key ID.
	closed bool
	// The machine as its certificate describes it. It is zero for an EDS server's own certificate.
	certified     Machine
	keepOpenUntil time.Time // See CertVerifier.DelayClose.
}

// NetConn returns the underlying connection, like the method of tls.Conn.
func (c *trackedConn) NetConn() net.Conn { return c.Conn }

// register records that c belongs to the machine with the given key ID.
func (c *trackedConn) register(key string, certified Machine) {
	c.registry.mu.Lock()
	defer c.registry.mu.Unlock()
	if c.closed { // The connection was closed during the handshake.
		return
	}
	if c.registry.byKey == nil {
		c.registry.byKey = make(map[string]map[*trackedConn]bool)
	}
	if c.registry.byKey[key] == nil {
		c.registry.byKey[key] = make(map[*trackedConn]bool)
	}
	c.key = key
	c.certified = certified
	c.registry.byKey[key][c] = true
}

// Close implements net.Conn.
func (c *trackedConn) Close() error {
	c.registry.mu.Lock()
	c.closed = true
	delete(c.registry.byKey[c.key], c)
	if len(c.registry.byKey[c.key]) == 0 {
		delete(c.registry.byKey, c.key)
	}
	c.registry.mu.Unlock()
	return c.Conn.Close()
}

// CloseWrite lets net/http half-close the connection, so that a client that is still sending receives the response.
func (c *trackedConn) CloseWrite() error {
	if w, ok := c.Conn.(interface{ CloseWrite() error }); ok {
		return w.CloseWrite()
	}
	return nil
}

const (
	connSweepInterval   = 250 * time.Millisecond
	maxCloseDelay       = 30 * time.Second // Limit on the time that a revocation may take to be written.
	responseGracePeriod = time.Second      // Time allowed for sending the response after that.
)

// Run closes the connections of machines as they are revoked, and records which certificates are in use, until ctx is
// done.
func (v *CertVerifier) Run(ctx context.Context) {
	sweep := time.NewTicker(connSweepInterval)
	defer sweep.Stop()
	hourly := time.NewTicker(time.Hour)
	defer hourly.Stop()
	closeDelayed := false // A connection that must be closed was left open for now.
	for {
		select {
		case <-ctx.Done():
			return
		case <-v.Store.Revoked():
			closeDelayed = v.closeRejected()
		case <-sweep.C:
			if closeDelayed || v.IsRetired() {
				closeDelayed = v.closeRejected()
			}
			v.RecordContacts()
		case <-hourly.C:
			v.conns.noteOpenConnections()
		}
	}
}

// DelayClose keeps a connection open until shortly after done is called, even if its machine is revoked, so that a
// machine which revokes itself gets the response. Only the first call for a connection has any effect.
func (v *CertVerifier) DelayClose(conn net.Conn) (done func()) {
	if secured, ok := conn.(*tls.Conn); ok {
		conn = secured.NetConn()
	}
	v.conns.mu.Lock()
	defer v.conns.mu.Unlock()
	c, ok := conn.(*trackedConn)
	if !ok || !c.keepOpenUntil.IsZero() {
		return func() {}
	}
	c.keepOpenUntil = time.Now().Add(maxCloseDelay)
	return func() {
		v.conns.mu.Lock()
		defer v.conns.mu.Unlock()
		c.keepOpenUntil = time.Now().Add(responseGracePeriod)
	}
}

// closeRejected closes the connections of revoked machines, or all connections if this server has retired. It reports
// whether it has left any open for now.
func (v *CertVerifier) closeRejected() (closeDelayed bool) {
	now := time.Now()
	v.conns.mu.Lock()
	var closing []*trackedConn
	for key, list := range v.conns.byKey {
		if !v.IsRetired() && !v.Store.IsRevoked(key) {
			continue
		}
		for c := range list {
			if now.Before(c.keepOpenUntil) {
				closeDelayed = true
			} else {
				closing = append(closing, c)
			}
		}
	}
	v.conns.mu.Unlock()
	for _, c := range closing {
		_ = c.Conn.Close() // The connection's owner will call Close too, which unregisters it.
	}
	return closeDelayed
}

var errRevoked = errors.New("this machine was revoked: run `rollcall leave` to remove its credentials")

// TLS returns the TLS configuration for a port. It presents this server's certificate from the fleet's CA, and accepts
// the certificates of machines that are not revoked.
func (v *CertVerifier) TLS(auth tls.ClientAuthType, protos ...string) *tls.Config {
	return &tls.Config{MinVersion: tls.VersionTLS12, NextProtos: protos,
		GetConfigForClient: func(hello *tls.ClientHelloInfo) (*tls.Config, error) {
			if v.IsRetired() {
				return nil, errRevokedServer
			}
			cert, trustedCAs, err := v.Authority.serverCredentials()
			if err != nil {
				return nil, err
			}
			return &tls.Config{
				MinVersion:             tls.VersionTLS12,
				NextProtos:             protos,
				Certificates:           []tls.Certificate{*cert},
				ClientAuth:             auth,
				ClientCAs:              trustedCAs,
				SessionTicketsDisabled: true, // A revoked machine could otherwise resume a session.
				VerifyConnection: func(state tls.ConnectionState) error {
					if len(state.PeerCertificates) == 0 {
						return nil
					}
					key, err := keyID(state.PeerCertificates[0].PublicKey)
					if err != nil {
						return err
					}
					certified := describeCertificate(&state, key, hello.Conn.RemoteAddr())
					if c, ok := hello.Conn.(*trackedConn); ok {
						// Register before the check, so that a concurrent revocation finds the connection.
						c.register(key, certified)
					}
					if v.Store.IsRevoked(key) {
						return errRevoked
					}
					v.Restore.recordConnection(key)
					v.conns.notePresented(certified)
					return nil
				},
			}, nil
		}}
}
