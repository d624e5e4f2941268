package localfleet

import (
	"fmt"
	"io"
	"net"
	"syscall"
)

// reserve marks a port until this process ends: an abstract socket has a name that only one
// process has, and leaves no file.
func reserve(port int) (io.Closer, error) {
	return net.Listen("unix", fmt.Sprintf("@rollcall-port-%d", port))
}

// withoutForks calls f while this process starts no child. Until a child executes its program it has all
// sockets of its parent, also those that f closes: their ports would still be taken.
func withoutForks(f func() error) error {
	syscall.ForkLock.RLock()
	defer syscall.ForkLock.RUnlock()
	return f()
}
