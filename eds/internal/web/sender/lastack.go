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
	for c := Conn(r); ; {
		switch inner := c.(type) {
		case *net.TCPConn:
			return tcpSinceLastAck(inner)
		case interface{ NetConn() net.Conn }:
			c = inner.NetConn()
		default:
			return 0
		}
	}
}
