package localfleet

import (
	"os"
	"syscall"
)

// withoutForks calls f while preventing this process from forking. Between fork and exec, a child holds copies of all
// its parent's sockets, so a port that f has closed could otherwise stay in use.
func withoutForks(f func() error) error {
	// The first time that package os handles a process, it tests the kernel with a fork that ignores ForkLock. Looking up
	// a process makes that happen now.
	if self, err := os.FindProcess(os.Getpid()); err == nil {
		_ = self.Release()
	}
	syscall.ForkLock.RLock()
	defer syscall.ForkLock.RUnlock()
	return f()
}
