package envoyrun

import (
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"syscall"
)

// maxSocketPath is the longest path that a Unix socket can have on every supported system, in bytes.
const maxSocketPath = 103

// privateDir is a temporary directory for the files and sockets that this process shares with its Envoy. Only their
// user can enter it.
type privateDir struct {
	path string
	// The open directory, which holds a lock. systemd-tmpfiles removes old directories unless they are locked (see Age in
	// tmpfiles.d(5)), and Envoy would miss the next change if the directory were recreated.
	file *os.File
}

func makePrivateDir(pattern string) (*privateDir, error) {
	path, err := os.MkdirTemp("", pattern)
	if err != nil {
		return nil, err
	}
	file, err := os.Open(path)
	if err != nil {
		return nil, errors.Join(err, os.Remove(path))
	}
	_ = syscall.Flock(int(file.Fd()), syscall.LOCK_EX|syscall.LOCK_NB) // #nosec G115 -- descriptors are small; some file systems have no locks
	return &privateDir{path: path, file: file}, nil
}

// socketPath returns the address of a Unix socket in the directory. If its path is too long for a socket, the address reaches
// the directory through this process's file descriptor in /proc instead.
func (d *privateDir) socketPath(name string) (string, error) {
	path, err := filepath.Abs(filepath.Join(d.path, name))
	if err != nil || len(path) <= maxSocketPath {
		return path, err
	}
	// Envoy is another process, so it needs the number behind /proc/self.
	pid, err := os.Readlink("/proc/self")
	if err != nil {
		return "", fmt.Errorf("%s is too long for a socket: set TMPDIR to a shorter path: %w", path, err)
	}
	return fmt.Sprintf("/proc/%s/fd/%d/%s", pid, d.file.Fd(), name), nil
}

// listen opens a Unix socket in the directory.
func (d *privateDir) listen(name string) (net.Listener, error) {
	path, err := d.socketPath(name)
	if err != nil {
		return nil, err
	}
	return net.Listen("unix", path)
}

func (d *privateDir) remove() error { return errors.Join(os.RemoveAll(d.path), d.file.Close()) }
