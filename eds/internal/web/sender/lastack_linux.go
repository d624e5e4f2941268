package sender

import (
	"net"
	"time"

	"golang.org/x/sys/unix"
)

func tcpSinceLastAck(c *net.TCPConn) (ago time.Duration) {
	raw, err := c.SyscallConn()
	if err != nil {
		return 0
	}
	// This fails only on a closed connection, whose requests are canceled anyway.
	_ = raw.Control(func(fd uintptr) {
		if info, err := unix.GetsockoptTCPInfo(int(fd), unix.IPPROTO_TCP, unix.TCP_INFO); err == nil {
			ago = time.Duration(info.Last_ack_recv) * time.Millisecond
		}
	})
	return ago
}
