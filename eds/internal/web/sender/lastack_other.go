//go:build !linux

package sender

import (
	"net"
	"time"
)

// tcpSinceLastAck returns 0, because the value is available only on Linux.
func tcpSinceLastAck(*net.TCPConn) time.Duration { return 0 }
