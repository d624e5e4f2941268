//go:build !linux

package knock

import "syscall"

// withholdLastAck does nothing, because only Linux can delay that ACK.
func withholdLastAck(string, string, syscall.RawConn) error { return nil }
