// Package knock tests whether a TCP port accepts connections without the listening application seeing one. On Linux, it resets
// the connection before the last ACK of the handshake. Elsewhere, the connection is an ordinary one.
//
// The request travels in a context, so that it passes through the dial functions that count or simulate connections.
package knock

import (
	"context"
	"net"
)

type contextKey struct{}

// Context returns a context for dialing a TCP connection that the caller closes at once.
func Context(parent context.Context) context.Context {
	return context.WithValue(parent, contextKey{}, true)
}

// Dialer returns a dialer that knocks if ctx comes from Context, and otherwise connects normally.
func Dialer(ctx context.Context) *net.Dialer {
	if ctx.Value(contextKey{}) == nil {
		return new(net.Dialer)
	}
	return &net.Dialer{Control: withholdLastAck}
}
