package healthcheck

import (
	"bufio"
	"context"
	"encoding/binary"
	"errors"
	"net"
	"sync"
	"syscall"

	"github.com/rollcall-fleet/rollcall/internal/sys/knock"
)

// MySQL and MariaDB count each connection that ends without a login as an error, and block a machine after 100 in a row. A
// check must therefore not let them see its connections.

// Knock reports whether a port accepts connections, without the application seeing one. It cannot notice a stopped process.
// dial must pass its context on to package hostos.
func Knock(ctx context.Context, dial DialFunc, address string) error {
	conn, err := dial(knock.Context(ctx), "tcp", address)
	if err == nil {
		_ = conn.Close() // Nothing was sent.
	}
	return err
}

// maxMySQLPorts limits the ports that a MySQLGuard remembers.
const maxMySQLPorts = 1024

// MySQLGuard protects applications from the checks that need a real connection. The zero value is ready for use, and it is
// safe for concurrent use.
type MySQLGuard struct {
	mu      sync.Mutex
	greeted map[checkedPort]bool // The ports that have sent MySQL's greeting.
}

type checkedPort struct{ application, address string }

// Protect is ProtectAs for a guard that has only one application.
func (g *MySQLGuard) Protect(dial DialFunc) DialFunc { return g.ProtectAs("", dial) }

// ProtectAs returns a dial function that only knocks at an address once a connection to it has received MySQL's greeting. It
// then returns a connection that has already ended. A refusal shows that the process has exited, and makes it connect normally
// again. application is any name that keeps the next user of a port from being taken for the database.
func (g *MySQLGuard) ProtectAs(application string, dial DialFunc) DialFunc {
	return func(ctx context.Context, network, address string) (net.Conn, error) {
		port := checkedPort{application, address}
		if !g.HasGreeted(application, address) {
			conn, err := dial(ctx, network, address)
			if err != nil {
				return nil, err
			}
			return &greetingConn{Conn: conn, guard: g, port: port, in: bufio.NewReaderSize(conn, greetingBufferSize)}, nil
		}
		if err := Knock(ctx, dial, address); err != nil {
			if errors.Is(err, syscall.ECONNREFUSED) {
				g.forget(port)
			}
			return nil, err
		}
		ended, peer := net.Pipe()
		return ended, peer.Close()
	}
}

// HasGreeted reports whether an application has sent MySQL's greeting from an address.
func (g *MySQLGuard) HasGreeted(application, address string) bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.greeted[checkedPort{application, address}]
}

func (g *MySQLGuard) remember(port checkedPort) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.greeted == nil || len(g.greeted) >= maxMySQLPorts { // A port that is still checked greets again.
		g.greeted = make(map[checkedPort]bool)
	}
	g.greeted[port] = true
}

func (g *MySQLGuard) forget(port checkedPort) {
	g.mu.Lock()
	defer g.mu.Unlock()
	delete(g.greeted, port)
}

// greetingBufferSize is enough for isMySQLGreeting. Larger reads bypass the buffer.
const greetingBufferSize = 16

// greetingConn is a connection that shows the first bytes that it receives to a MySQLGuard.
type greetingConn struct {
	net.Conn
	guard     *MySQLGuard
	port      checkedPort
	in        *bufio.Reader
	hasPeeked bool
}

// Read implements net.Conn.
func (c *greetingConn) Read(b []byte) (int, error) {
	if !c.hasPeeked {
		if _, err := c.in.Peek(1); err != nil {
			return 0, err
		}
		c.hasPeeked = true
		if start, _ := c.in.Peek(c.in.Buffered()); isMySQLGreeting(start) {
			c.guard.remember(c.port)
		}
	}
	return c.in.Read(b)
}

// CloseWrite half-closes the connection, as a HangDetector does.
func (c *greetingConn) CloseWrite() error {
	if half, ok := c.Conn.(interface{ CloseWrite() error }); ok {
		return half.CloseWrite()
	}
	return errors.ErrUnsupported
}

// isMySQLGreeting reports whether start begins MySQL's first packet. After a length of three bytes and the sequence number 0,
// that has either the protocol version and the server's version, or an error such as "host is not allowed to connect".
func isMySQLGreeting(start []byte) bool {
	const protocolVersion, errorMarker = 10, 0xff
	if len(start) < 7 {
		return false
	}
	lengthAndSequence := binary.LittleEndian.Uint32(start)
	if lengthAndSequence < 8 || lengthAndSequence > 1024 {
		return false
	}
	switch start[4] {
	case protocolVersion:
		return start[5] >= '0' && start[5] <= '9'
	case errorMarker:
		code := binary.LittleEndian.Uint16(start[5:])
		return code >= 1000 && code < 5000
	default:
		return false
	}
}
