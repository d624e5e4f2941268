//go:build !linux

package subprocess

// Reap does nothing, because it is only needed in Linux containers.
func Reap() (stop func()) { return func() {} }

// Adopt does nothing, because only Linux has subreapers.
func Adopt() (stop func()) { return func() {} }

// Orphans returns nil, because orphans become children of PID 1 on this system.
func Orphans() []int { return nil }
