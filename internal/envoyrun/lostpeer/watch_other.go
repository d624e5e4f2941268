//go:build !linux

package lostpeer

import "context"

// Watch does nothing, because only Linux has pidfd_getfd.
func Watch(context.Context, int) error { return nil }
