//go:build !linux

package localfleet

// withoutForks just calls f. On systems other than Linux, opening a socket takes syscall.ForkLock, so it cannot be held
// here.
func withoutForks(f func() error) error { return f() }
