package subprocess

import (
	"os"
	"os/signal"
	"sync"
	"syscall"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"
)

// retryInterval is how soon to check again when a child from Start has exited but its Wait has not returned yet. That
// child can hide other exited children from waitid.
const retryInterval = 10 * time.Millisecond

// Reap collects the exit status of orphans that become children of this process, until stop is called. Otherwise they
// would remain zombies for the life of this process.
func Reap() (stop func()) {
	signals, stopped := make(chan os.Signal, 1), make(chan struct{})
	signal.Notify(signals, syscall.SIGCHLD)
	var reaping sync.WaitGroup
	reaping.Go(func() {
		for {
			var retry <-chan time.Time
			if reapAll() {
				retry = time.After(retryInterval)
			}
			select {
			case <-signals:
			case <-retry:
			case <-stopped:
				return
			}
		}
	})
	return func() {
		signal.Stop(signals)
		close(stopped)
		reaping.Wait()
	}
}

// reapAll reaps the orphans that have exited, and reports whether to retry soon.
func reapAll() (again bool) {
	for {
		mu.Lock()
		pid := peekExited()
		orphan := pid != 0 && !started[pid]
		if orphan {
			_, _ = unix.Wait4(pid, nil, unix.WNOHANG, nil)
		}
		mu.Unlock()
		if !orphan {
			return pid != 0
		}
	}
}

// peekExited returns the PID of an exited child without consuming its exit status, or 0 if there is none.
func peekExited() (pid int) {
	var info struct { // This is siginfo_t. unix.Siginfo does not expose the SIGCHLD fields.
		signo, errno, code int32
		child              struct {
			_      [0]uintptr // Aligns the struct like the union in C.
			pid    int32
			uid    uint32
			status int32
		}
		_ [128]byte
	}
	for {
		// #nosec G103 -- info is as large as siginfo_t, 128 bytes, and larger
		err := unix.Waitid(unix.P_ALL, 0, (*unix.Siginfo)(unsafe.Pointer(&info)),
			unix.WEXITED|unix.WNOHANG|unix.WNOWAIT, nil)
		if err == unix.EINTR {
			continue
		}
		if err != nil { // ECHILD means that there are no children.
			return 0
		}
		return int(info.child.pid)
	}
}
