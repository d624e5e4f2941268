package sender

import (
	"context"
	"net"
	"net/http"
	"time"
)

type connKey struct{}

// WithConn stores the connection in the context. Use it as http.Server.ConnContext.
func WithConn(ctx context.Context, c net.Conn) context.Context {
	return context.WithValue(ctx, connKey{}, c)
}

// Conn returns the connection that a request arrived on, or nil if the server does not use WithConn.
func Conn(r *http.Request) net.Conn {
	c, _ := r.Context().Value(connKey{}).(net.Conn)
	return c
}

// SinceLastAck returns the time since the sender's machine last sent a TCP ACK on the request's connection, or 0 if
// that is unknown. It detects a dead machine much sooner than a failed write would, because Linux retransmits for about
// 15 minutes (see tcp_retries2 in tcp(7)).
func SinceLastAck(r *http.Request) time.Duration {
	if c, ok := socketOf(r).(*net.TCPConn); ok {
		return readTCPState(c).sinceLastAck
	}
	return 0
}

// IsStalled reports whether the kernel is retransmitting on the request's connection, because the sender's machine has
// not acknowledged some data. It returns false if that is unknown.
func IsStalled(r *http.Request) bool {
	switch c := socketOf(r).(type) {
	case *net.TCPConn:
		return readTCPState(c).isRetransmitting
	case interface{ StalledFor() time.Duration }: // A connection of the simulated network.
		return c.StalledFor() > 0
	default:
		return false
	}
}

// tcpState is what the kernel knows about a connection. It is zero if that is unknown.
type tcpState struct {
	sinceLastAck     time.Duration
	isRetransmitting bool
}

// socketOf returns the request's connection without its wrappers, such as TLS. It may return nil.
func socketOf(r *http.Request) net.Conn {
	c := Conn(r)
	for {
		wrapper, ok := c.(interface{ NetConn() net.Conn })
		if !ok {
			return c
		}
		c = wrapper.NetConn()
	}
}
