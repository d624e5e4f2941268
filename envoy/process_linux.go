package envoy

import "syscall"

// sysProcAttr gives Envoy its own process group, so that Ctrl-C only reaches it through Run. The kernel kills Envoy if
// this process dies.
func sysProcAttr() *syscall.SysProcAttr {
	return &syscall.SysProcAttr{Setpgid: true, Pdeathsig: syscall.SIGKILL}
}
