package localfleet

import (
	"context"
	"errors"
	"fmt"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// suspendTimeout limits the wait for a process to be suspended. A thread that is waiting for the disk delays that.
const suspendTimeout = time.Minute

// childAttr puts a child in a new process group, and makes the kernel kill it when the thread that started it exits.
func childAttr() *syscall.SysProcAttr {
	return &syscall.SysProcAttr{Setpgid: true, Pdeathsig: syscall.SIGKILL}
}

// awaitSuspended waits until all threads of the process have stopped.
func (p *Process) awaitSuspended() error {
	ctx, cancel := context.WithTimeout(context.Background(), suspendTimeout)
	defer cancel()
	err := p.Await(ctx, func(context.Context) error {
		var info unix.Siginfo
		err := unix.Waitid(unix.P_PID, p.PID(), &info, unix.WSTOPPED|unix.WNOHANG|unix.WNOWAIT, nil)
		if err == nil && info.Signo == 0 {
			err = errors.New("it is still running")
		}
		return err
	})
	if err != nil {
		return fmt.Errorf("suspend %s: %w", p.Name, err)
	}
	return nil
}
