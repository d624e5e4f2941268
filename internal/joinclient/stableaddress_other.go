//go:build !linux

package joinclient

import "syscall"

// preferStableAddress does nothing, because the socket option exists only on Linux.
func preferStableAddress(_, _ string, _ syscall.RawConn) error { return nil }
