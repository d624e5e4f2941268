//go:build unix && !linux

package localfleet

import "syscall"

// childAttr puts a child in a new process group. Unlike on Linux, the child is not killed when its parent exits.
func childAttr() *syscall.SysProcAttr { return &syscall.SysProcAttr{Setpgid: true} }

// awaitSuspended returns at once on systems other than Linux.
func (p *Process) awaitSuspended() error { return nil }
