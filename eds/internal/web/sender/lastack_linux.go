package sender

import (
	"net"
	"time"

	"golang.org/x/sys/unix"
)

func readTCPState(c *net.TCPConn) (state tcpState) {
	raw, err := c.SyscallConn()
	if err != nil {
		return state
	}
	// Control fails only if the connection is closed, and the result is then zero.
	_ = raw.Control(func(fd uintptr) {
		if info, err := unix.GetsockoptTCPInfo(int(fd), unix.IPPROTO_TCP, unix.TCP_INFO); err == nil {
			state.sinceLastAck = time.Duration(info.Last_ack_recv) * time.Millisecond
			state.isRetransmitting = info.Retransmits > 0
		}
	})
	return state
}
