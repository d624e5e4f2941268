package lostpeer

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strconv"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"

	"github.com/rollcall-fleet/rollcall/internal/envoyconfig"
	"github.com/rollcall-fleet/rollcall/internal/util/backoff"
)

const (
	sweepInterval = 5 * time.Second

	// maxSilence lets a busy connection survive a network fault of 20 s, after which Linux next retransmits at about 26 s
	// on a LAN. With a longer round trip, that retransmission comes too late, and the connection survives about 15 s.
	maxSilence = 30 * time.Second

	// minUnanswered is how many retransmissions or probes in a row must be unanswered. Silence is no proof by itself, because
	// a slow reader is sent a window probe as rarely as every two minutes.
	minUnanswered = 3

	// exitGrace is how long an Envoy that is exiting, and therefore denies access to its sockets, may take to be gone.
	exitGrace = 2 * time.Second
)

// Watch resets the connections to lost endpoints of the child process pid, until ctx is done. The caller must cancel ctx
// when the process has exited. Watch returns an error if it cannot access the process's sockets.
func Watch(ctx context.Context, pid int) error {
	err := probe(ctx)
	if err == nil {
		err = sweepRepeatedly(ctx, pid)
	}
	if backoff.Sleep(ctx, exitGrace) != nil { // The process has exited, which explains any error.
		return nil
	}
	return err
}

func sweepRepeatedly(ctx context.Context, pid int) error {
	pidfd, err := unix.PidfdOpen(pid, 0)
	if err != nil {
		return os.NewSyscallError("pidfd_open", err)
	}
	defer unix.Close(pidfd)
	for backoff.Sleep(ctx, sweepInterval) == nil {
		// ProtectProc hides a process that must not be accessed. Other errors, such as a lack of descriptors, are temporary.
		if err := sweep(pid, pidfd); errors.Is(err, os.ErrPermission) || errors.Is(err, os.ErrNotExist) {
			return err
		}
	}
	return nil
}

// sweep examines each of the process's descriptors once.
func sweep(pid, pidfd int) error {
	entries, err := os.ReadDir(fmt.Sprintf("/proc/%d/fd", pid))
	if err != nil {
		return err
	}
	for _, entry := range entries {
		number, _ := strconv.Atoi(entry.Name()) // The directory contains only numbers.
		// The same copy is examined and reset, so it does not matter if Envoy reuses the number in between.
		fd, err := unix.PidfdGetfd(pidfd, number, 0)
		if errors.Is(err, unix.EPERM) {
			return os.NewSyscallError("pidfd_getfd", err)
		}
		if err != nil { // Envoy has closed this file, or a security module withholds it.
			continue
		}
		info, err := unix.GetsockoptTCPInfo(fd, unix.IPPROTO_TCP, unix.TCP_INFO)
		if err == nil && isPeerLost(info) && leadsToEndpoint(fd) {
			reset(fd)
		}
		_ = unix.Close(fd)
	}
	return nil
}

func isPeerLost(info *unix.TCPInfo) bool {
	if info.State == unix.BPF_TCP_SYN_SENT { // Envoy's connect timeout applies.
		return false
	}
	// Linux need not update the time of the last acknowledgement while a connection only receives data.
	silence := time.Duration(min(info.Last_ack_recv, info.Last_data_recv)) * time.Millisecond
	return silence >= maxSilence && max(info.Retransmits, info.Probes) >= minUnanswered
}

// leadsToEndpoint reports whether a socket has the keepalive settings of rollcall's clusters. That excludes the connections
// of callers, and those of clusters that users have written.
func leadsToEndpoint(fd int) bool {
	has := func(level, option, want int) bool {
		value, err := unix.GetsockoptInt(fd, level, option)
		return err == nil && value == want
	}
	return has(unix.SOL_SOCKET, unix.SO_KEEPALIVE, 1) &&
		has(unix.IPPROTO_TCP, unix.TCP_KEEPIDLE, envoyconfig.EndpointKeepaliveIdleSeconds) &&
		has(unix.IPPROTO_TCP, unix.TCP_KEEPINTVL, envoyconfig.EndpointKeepaliveIntervalSeconds) &&
		has(unix.IPPROTO_TCP, unix.TCP_KEEPCNT, envoyconfig.EndpointKeepaliveProbes)
}

// reset connects a socket to AF_UNSPEC. Unlike shutdown, that discards the queued data, so a request cannot be delivered
// after its caller has been told that it failed. After an error, the next sweep tries again.
func reset(fd int) {
	address := unix.RawSockaddr{Family: unix.AF_UNSPEC}
	// #nosec G103 G115 -- Package unix has no Sockaddr for this family, and descriptors are small.
	_, _, _ = unix.Syscall(unix.SYS_CONNECT, uintptr(fd), uintptr(unsafe.Pointer(&address)), unsafe.Sizeof(address))
}
