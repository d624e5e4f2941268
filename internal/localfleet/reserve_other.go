//go:build !linux

package localfleet

import "io"

func reserve(int) (io.Closer, error) { return io.NopCloser(nil), nil }

// withoutForks just calls f: where Linux does not run, opening a socket takes the lock that it would hold.
func withoutForks(f func() error) error { return f() }
