package joinserver

import (
	"context"
	"crypto/tls"
	"errors"
	"net"
	"sync"
)

// connRegistry tracks each machine's open connections, so that revoking a machine can close them whatever their
// protocol.
type conns struct {
	mu   sync.Mutex
	open map[string]map[*conn]bool // Connections by machine key ID.
}

// CertVerifier secures the server's ports. It authenticates machines by their client certificates, and rejects and
// disconnects revoked ones.
type Gate struct {
	Authority *Authority
	Store     *Store
	conns     conns
}

// Listener wraps lis so that a machine's connections are closed when it is revoked. The TLS layer must wrap the result
// directly.
func (g *Gate) Listener(lis net.Listener) net.Listener { return listener{lis, &g.conns} }

type listener struct {
	net.Listener
	all *conns
}

// Accept implements net.Listener.
func (l listener) Accept() (net.Conn, error) {
	c, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	return &conn{Conn: c, all: l.all}, nil
}

type conn struct {
	net.Conn
	all *conns

	// Guarded by registry.mu.
	key    string // The machine's key ID.
	closed bool
}

// NetConn returns the underlying connection, like the method of tls.Conn.
func (c *conn) NetConn() net.Conn { return c.Conn }

// register records that c belongs to the machine with the given key ID.
func (c *conn) belongs(key string) {
	c.all.mu.Lock()
	defer c.all.mu.Unlock()
	if c.closed { // The connection was closed during the handshake.
		return
	}
	if c.all.open == nil {
		c.all.open = make(map[string]map[*conn]bool)
	}
	if c.all.open[key] == nil {
		c.all.open[key] = make(map[*conn]bool)
	}
	c.key = key
	c.all.open[key][c] = true
}

// Close implements net.Conn.
func (c *conn) Close() error {
	c.all.mu.Lock()
	c.closed = true
	if delete(c.all.open[c.key], c); len(c.all.open[c.key]) == 0 {
		delete(c.all.open, c.key)
	}
	c.all.mu.Unlock()
	return c.Conn.Close()
}

// CloseWrite lets net/http half-close the connection, so that a client that is still sending receives the response.
func (c *conn) CloseWrite() error {
	if w, ok := c.Conn.(interface{ CloseWrite() error }); ok {
		return w.CloseWrite()
	}
	return nil
}

// Run closes the connections of machines as they are revoked, until ctx is done.
func (g *Gate) Run(ctx context.Context) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-g.Store.Revoked():
			g.conns.cut(g.Store.IsRevoked)
		}
	}
}

// closeRevoked closes the connections of every machine for which isRevoked returns true.
func (a *conns) cut(out func(key string) bool) {
	a.mu.Lock()
	var closing []*conn
	for key, list := range a.open {
		if out(key) {
			for c := range list {
				closing = append(closing, c)
			}
		}
	}
	a.mu.Unlock()
	for _, c := range closing {
		_ = c.Conn.Close() // The connection's owner will call Close too, which unregisters it.
	}
}

var errRevoked = errors.New("this machine was revoked: `rollcall leave` removes what it has of it")

// TLS returns the TLS configuration for a port. It presents this server's certificate from the fleet's CA, and accepts
// the certificates of machines that are not revoked.
func (g *Gate) TLS(auth tls.ClientAuthType, protos ...string) *tls.Config {
	return &tls.Config{MinVersion: tls.VersionTLS12, NextProtos: protos, GetConfigForClient: func(hello *tls.ClientHelloInfo) (*tls.Config, error) {
		own, peers, err := g.Authority.certificate()
		if err != nil {
			return nil, err
		}
		return &tls.Config{
			MinVersion: tls.VersionTLS12, NextProtos: protos, Certificates: []tls.Certificate{*own}, ClientAuth: auth, ClientCAs: peers,
			SessionTicketsDisabled: true, // A revoked machine could otherwise resume a session.
			VerifyConnection: func(state tls.ConnectionState) error {
				if len(state.PeerCertificates) == 0 {
					return nil
				}
				key, err := keyOf(state.PeerCertificates[0].PublicKey)
				if err != nil {
					return err
				}
				if c, ok := hello.Conn.(*conn); ok {
					// Register before the check, so that a concurrent revocation finds the connection.
					c.belongs(key)
				}
				if g.Store.IsRevoked(key) {
					return errRevoked
				}
				return nil
			},
		}, nil
	}}
}
