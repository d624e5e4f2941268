package containers

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"os"

	"golang.org/x/sys/unix"
)

// openProcess returns a descriptor of a container's process, for ended. In another namespace of processes than the engine's
// its number is that of another process, or of none.
func openProcess(pid int, container string) (*os.File, error) {
	fd, err := unix.PidfdOpen(pid, 0)
	if err != nil {
		return nil, fmt.Errorf("no process has the number %d here: %w", pid, err)
	}
	if err := unix.SetNonblock(fd, true); err != nil { // so that the runtime waits for it, and no thread does
		return nil, errors.Join(err, unix.Close(fd))
	}
	process := os.NewFile(uintptr(fd), "pidfd")
	if !belongs(pid, container) {
		return nil, errors.Join(fmt.Errorf("process %d is not the container's here", pid), process.Close())
	}
	return process, nil
}

// belongs reports whether a process is of a container. The name of its group has the container's id; without a group of its
// own (podman run --cgroups=disabled), the files do that the engine mounts for it, such as /etc/hosts.
func belongs(pid int, container string) bool {
	for _, name := range []string{"cgroup", "mountinfo"} {
		if text, err := readSome(fmt.Sprintf("/proc/%d/%s", pid, name)); err == nil && bytes.Contains(text, []byte(container)) {
			return true
		}
	}
	return false
}

func readSome(path string) ([]byte, error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	const most = 1 << 20
	return io.ReadAll(io.LimitReader(f, most))
}

// ended waits until a process has ended, and reports false if its descriptor is closed before.
func ended(process *os.File) bool {
	conn, err := process.SyscallConn()
	if err != nil {
		return false
	}
	return conn.Read(func(fd uintptr) bool { // is called again when the descriptor can be read, which is when the process ends
		n, err := unix.Poll([]unix.PollFd{{Fd: int32(fd), Events: unix.POLLIN}}, 0)
		return n > 0 && err == nil
	}) == nil
}
