package run

import "syscall"

// sysProcAttr starts the program in its own session, so that Ctrl-C in the terminal only reaches it through Run. Unlike
// a background process group, a separate session can still read from the terminal. The kernel kills the program if this
// process dies.
func sysProcAttr() *syscall.SysProcAttr {
	return &syscall.SysProcAttr{Setsid: true, Pdeathsig: syscall.SIGKILL}
}
