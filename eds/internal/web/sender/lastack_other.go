//go:build !linux

package sender

import "net"

// readTCPState returns the zero value, because the state is available only on Linux.
func readTCPState(*net.TCPConn) tcpState { return tcpState{} }
