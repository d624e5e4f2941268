package localfleet

import "syscall"

// childAttr puts a child in a new process group, and makes the kernel kill it when the thread that started it exits.
func childAttr() *syscall.SysProcAttr {
	return &syscall.SysProcAttr{Setpgid: true, Pdeathsig: syscall.SIGKILL}
}
