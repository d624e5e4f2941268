package main

import (
	"errors"
	"syscall"

	"golang.org/x/sys/unix"
)

// sharePort sets SO_REUSEPORT, so that other sockets can listen on the same port.
func sharePort(_, _ string, socket syscall.RawConn) error {
	var set error
	err := socket.Control(func(fd uintptr) { set = unix.SetsockoptInt(int(fd), unix.SOL_SOCKET, unix.SO_REUSEPORT, 1) })
	return errors.Join(err, set)
}

// dropAll sets SO_REUSEPORT and attaches a socket filter that drops every packet.
func dropAll(network, address string, socket syscall.RawConn) error {
	var attached error
	err := socket.Control(func(fd uintptr) {
		none := unix.SockFprog{Len: 1, Filter: &unix.SockFilter{Code: unix.BPF_RET | unix.BPF_K}}
		attached = unix.SetsockoptSockFprog(int(fd), unix.SOL_SOCKET, unix.SO_ATTACH_FILTER, &none)
	})
	return errors.Join(err, attached, sharePort(network, address, socket))
}
