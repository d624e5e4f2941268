package middleware

import (
	"math"
	"net"
	"net/netip"
	"sync"

	"github.com/rollcall-fleet/rollcall/fleet"
	"github.com/rollcall-fleet/rollcall/internal/limit/connlimit"
)

// DefaultMaxConnections is the default limit on the connections from one client address to one listener.
const DefaultMaxConnections = 1000

// LimitConnections wraps lis to allow at most maxPerAddr open connections from each client address. It closes further
// connections immediately, and calls onReject for each.
func LimitConnections(lis net.Listener, maxPerAddr int, onReject func()) net.Listener {
	return &limitListener{
		Listener: lis,
		slots:    connlimit.New(math.MaxInt, maxPerAddr),
		onReject: onReject,
	}
}

type limitListener struct {
	net.Listener
	slots    *connlimit.Limiter
	onReject func()
}

// Accept implements net.Listener.
func (l *limitListener) Accept() (net.Conn, error) {
	for {
		conn, err := l.Listener.Accept()
		if err != nil {
			return nil, err
		}
		addr := clientAddr(conn)
		if l.slots.TryAcquire(addr) {
			return &limitedConn{Conn: conn, release: sync.OnceFunc(func() { l.slots.Release(addr) })}, nil
		}
		_ = conn.Close() // Nothing has been sent on it, so an error does not matter.
		l.onReject()
	}
}

// clientAddr returns the address that conn is counted against. All connections with an unknown address share one
// allowance.
func clientAddr(conn net.Conn) netip.Addr {
	tcp, ok := conn.RemoteAddr().(*net.TCPAddr)
	if !ok {
		return netip.Addr{}
	}
	return fleet.Party(tcp.AddrPort().Addr())
}

// limitedConn is a connection that frees its slot in the limitListener when it is closed.
type limitedConn struct {
	net.Conn
	release func()
}

// Close implements net.Conn.
func (c *limitedConn) Close() error {
	defer c.release()
	return c.Conn.Close()
}

// NetConn returns the underlying connection, like the method of the same name on tls.Conn.
func (c *limitedConn) NetConn() net.Conn { return c.Conn }

// CloseWrite lets [net/http] half-close the connection, so that a client that is still sending receives the response
// before the connection is closed.
func (c *limitedConn) CloseWrite() error {
	if w, ok := c.Conn.(interface{ CloseWrite() error }); ok {
		return w.CloseWrite()
	}
	return nil
}
