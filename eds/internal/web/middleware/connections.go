package middleware

import (
	"net"
	"net/netip"
	"sync"

	"github.com/rollcall-fleet/rollcall/fleet"
)

// DefaultMaxConnections is the default limit on the connections from one client address to one listener.
const DefaultMaxConnections = 1000

// LimitConnections wraps lis to allow at most maxPerAddr open connections from each client address. It closes further
// connections immediately, and calls onReject for each.
func LimitConnections(lis net.Listener, most int, refused func()) net.Listener {
	return &limited{Listener: lis, most: most, refused: refused, open: make(map[netip.Addr]int)}
}

type limited struct {
	net.Listener
	most    int
	refused func()

	mu   sync.Mutex
	open map[netip.Addr]int // Open connections by client address.
}

// Accept implements net.Listener.
func (l *limited) Accept() (net.Conn, error) {
	for {
		conn, err := l.Listener.Accept()
		if err != nil {
			return nil, err
		}
		addr := peer(conn)
		if l.enter(addr) {
			return &counted{Conn: conn, leave: sync.OnceFunc(func() { l.leave(addr) })}, nil
		}
		_ = conn.Close() // Nothing has been sent on it, so an error does not matter.
		l.refused()
	}
}

// clientAddr returns the address that conn is counted against. All connections with an unknown address share one
// allowance.
func peer(conn net.Conn) netip.Addr {
	tcp, ok := conn.RemoteAddr().(*net.TCPAddr)
	if !ok {
		return netip.Addr{}
	}
	return fleet.Party(tcp.AddrPort().Addr())
}

func (l *limited) enter(addr netip.Addr) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.open[addr] >= l.most {
		return false
	}
	l.open[addr]++
	return true
}

func (l *limited) leave(addr netip.Addr) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.open[addr]--; l.open[addr] == 0 {
		delete(l.open, addr)
	}
}

// limitedConn is a connection that frees its slot in the limitListener when it is closed.
type counted struct {
	net.Conn
	leave func()
}

// Close implements net.Conn.
func (c *counted) Close() error {
	defer c.leave()
	return c.Conn.Close()
}

// NetConn returns the underlying connection, like the method of the same name on tls.Conn.
func (c *counted) NetConn() net.Conn { return c.Conn }

// CloseWrite lets [net/http] half-close the connection, so that a client that is still sending receives the response
// before the connection is closed.
func (c *counted) CloseWrite() error {
	if w, ok := c.Conn.(interface{ CloseWrite() error }); ok {
		return w.CloseWrite()
	}
	return nil
}
