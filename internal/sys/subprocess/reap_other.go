//go:build !linux

package subprocess

// Reap does nothing: containers are Linux's.
func Reap() (stop func()) { return func() {} }

// Adopt does nothing: only Linux has it.
func Adopt() (stop func()) { return func() {} }

// Orphans returns none: they become children of process 1.
func Orphans() []int { return nil }
