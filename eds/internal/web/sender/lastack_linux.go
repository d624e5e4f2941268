package sender

import (
	"net"
	"time"

	"golang.org/x/sys/unix"
)

// tcpSinceLastAck returns the time since the kernel last received a TCP ACK on c, or 0 if that is unknown.
func tcpSinceLastAck(c *net.TCPConn) (ago time.Duration) {
	raw, err := c.SyscallConn()
	if err != nil {
		return 0
	}
	// Control fails only if the connection is closed, and the result is then 0.
	_ = raw.Control(func(fd uintptr) {
		if info, err := unix.GetsockoptTCPInfo(int(fd), unix.IPPROTO_TCP, unix.TCP_INFO); err == nil {
			ago = time.Duration(info.Last_ack_recv) * time.Millisecond
		}
	})
	return ago
}
