package main

import (
	"errors"
	"syscall"

	"golang.org/x/sys/unix"
)

// sharePort sets SO_REUSEPORT, so that other sockets can listen on the same port.
func sharePort(_, _ string, socket syscall.RawConn) error {
	var setErr error
	err := socket.Control(func(fd uintptr) {
		setErr = unix.SetsockoptInt(int(fd), unix.SOL_SOCKET, unix.SO_REUSEPORT, 1)
	})
	return errors.Join(err, setErr)
}

// dropAll sets SO_REUSEPORT and attaches a socket filter that drops every packet.
func dropAll(network, address string, socket syscall.RawConn) error {
	var attachErr error
	err := socket.Control(func(fd uintptr) {
		acceptNothing := unix.SockFprog{Len: 1, Filter: &unix.SockFilter{Code: unix.BPF_RET | unix.BPF_K}}
		attachErr = unix.SetsockoptSockFprog(int(fd), unix.SOL_SOCKET, unix.SO_ATTACH_FILTER, &acceptNothing)
	})
	return errors.Join(err, attachErr, sharePort(network, address, socket))
}
