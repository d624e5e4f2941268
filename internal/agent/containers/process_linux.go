package containers

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"os"

	"golang.org/x/sys/unix"
)

// openProcess returns a pidfd for a container's process, to pass to waitForExit. It verifies the process, because
// outside the engine's PID namespace pid refers to another process or to none.
func openProcess(pid int, container string) (*os.File, error) {
	fd, err := unix.PidfdOpen(pid, 0)
	if err != nil {
		return nil, fmt.Errorf("process %d is not visible here: %w", pid, err)
	}
	// This lets the runtime's poller wait instead of blocking a thread.
	if err := unix.SetNonblock(fd, true); err != nil {
		return nil, errors.Join(err, unix.Close(fd))
	}
	process := os.NewFile(uintptr(fd), "pidfd")
	if !isContainerProcess(pid, container) {
		return nil, errors.Join(fmt.Errorf("process %d does not belong to the container in this PID namespace", pid),
			process.Close())
	}
	return process, nil
}

// isContainerProcess reports whether a process belongs to a container. The container's ID appears in the process's
// cgroup name or, without a cgroup (podman run --cgroups=disabled), in the paths of files that the engine mounts for
// it, such as /etc/hosts.
func isContainerProcess(pid int, container string) bool {
	for _, name := range []string{"cgroup", "mountinfo"} {
		if text, err := readFileLimited(fmt.Sprintf("/proc/%d/%s", pid, name)); err == nil &&
			bytes.Contains(text, []byte(container)) {
			return true
		}
	}
	return false
}

func readFileLimited(path string) ([]byte, error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	const maxBytes = 1 << 20
	return io.ReadAll(io.LimitReader(f, maxBytes))
}

// waitForExit blocks until the process exits. It returns false if the descriptor is closed first.
func waitForExit(process *os.File) bool {
	conn, err := process.SyscallConn()
	if err != nil {
		return false
	}
	// The callback runs again when the pidfd becomes readable, which happens when the process exits.
	return conn.Read(func(fd uintptr) bool {
		n, err := unix.Poll([]unix.PollFd{{Fd: int32(fd), Events: unix.POLLIN}}, 0)
		return n > 0 && err == nil
	}) == nil
}
