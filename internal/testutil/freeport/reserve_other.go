//go:build !linux

package freeport

import (
	"io"
)

func reservePort(int) (io.Closer, error) { return io.NopCloser(nil), nil }
