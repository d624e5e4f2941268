//go:build !linux

package probe

import "net"

// poller is only implemented on Linux. Elsewhere, each connection has its own reader goroutine.
type sockets struct{}

func (*sockets) close() {}

func (*loop) follow(net.Conn, hearing, func(error)) wire { return nil }
