package run

import "syscall"

// sysProcAttr starts the program in its own session, so that Ctrl-C in the terminal signals only this process, which
// can then drain the program before stopping it. Unlike a background process group, a separate session can still read
// from the terminal. The kernel kills the program if this process dies.
func sysProcAttr() *syscall.SysProcAttr {
	return &syscall.SysProcAttr{Setsid: true, Pdeathsig: syscall.SIGKILL}
}
