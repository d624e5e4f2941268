//go:build !linux

package probe

import "net"

// poller is only implemented on Linux. Elsewhere, each connection has its own reader goroutine.
type poller struct{}

func (*poller) close() {}

func (*loop) addToPoller(net.Conn, responseFunc, func(error)) requestWriter { return nil }
