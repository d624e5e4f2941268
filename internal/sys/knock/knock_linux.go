package knock

import (
	"errors"
	"syscall"
)

// withholdLastAck makes the kernel delay the last ACK of the handshake, in the hope of sending data with it, and makes Close
// send a reset instead.
func withholdLastAck(_, _ string, conn syscall.RawConn) (err error) {
	controlErr := conn.Control(func(fd uintptr) {
		err = errors.Join(
			syscall.SetsockoptInt(int(fd), syscall.IPPROTO_TCP, syscall.TCP_QUICKACK, 0),
			syscall.SetsockoptLinger(int(fd), syscall.SOL_SOCKET, syscall.SO_LINGER, &syscall.Linger{Onoff: 1}))
	})
	return errors.Join(controlErr, err)
}
