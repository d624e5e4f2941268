package joinserver

import (
	"context"
	"crypto/tls"
	"errors"
	"net"
	"sync"
)

// conns are the open connections of machines, so that a revoked one is cut off whatever it does there.
type conns struct {
	mu   sync.Mutex
	open map[string]map[*conn]bool // by the keys of machines
}

// Gate stands before the ports: it knows machines by their certificates, and cuts off revoked ones.
type Gate struct {
	Authority *Authority
	Store     *Store
	conns     conns
}

// Listener returns lis with connections that are closed once their machine is revoked. TLS has to come next.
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

	// Guarded by all.mu.
	key    string // of the machine
	closed bool
}

// NetConn returns the connection below, as that of TLS does.
func (c *conn) NetConn() net.Conn { return c.Conn }

// belongs notes whose connection c is.
func (c *conn) belongs(key string) {
	c.all.mu.Lock()
	defer c.all.mu.Unlock()
	if c.closed { // while the client was shaking hands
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

// CloseWrite lets net/http say that it is done before it closes on what the client still sends.
func (c *conn) CloseWrite() error {
	if w, ok := c.Conn.(interface{ CloseWrite() error }); ok {
		return w.CloseWrite()
	}
	return nil
}

// Run cuts off machines as they are revoked, until ctx ends.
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

// cut closes the connections of the machines that out names.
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
		_ = c.Conn.Close() // its owner closes it again, and notes that it is gone
	}
}

var errRevoked = errors.New("this machine was revoked: `rollcall leave` removes what it has of it")

// TLS returns the configuration of a port that shows the fleet's certificate, and takes those of its machines.
func (g *Gate) TLS(auth tls.ClientAuthType, protos ...string) *tls.Config {
	return &tls.Config{MinVersion: tls.VersionTLS12, NextProtos: protos, GetConfigForClient: func(hello *tls.ClientHelloInfo) (*tls.Config, error) {
		own, peers, err := g.Authority.certificate()
		if err != nil {
			return nil, err
		}
		return &tls.Config{
			MinVersion: tls.VersionTLS12, NextProtos: protos, Certificates: []tls.Certificate{*own}, ClientAuth: auth, ClientCAs: peers,
			SessionTicketsDisabled: true, // with one, a revoked machine could come back
			VerifyConnection: func(state tls.ConnectionState) error {
				if len(state.PeerCertificates) == 0 {
					return nil
				}
				key, err := keyOf(state.PeerCertificates[0].PublicKey)
				if err != nil {
					return err
				}
				if c, ok := hello.Conn.(*conn); ok {
					c.belongs(key) // before the question, so that cut finds it
				}
				if g.Store.IsRevoked(key) {
					return errRevoked
				}
				return nil
			},
		}, nil
	}}
}
