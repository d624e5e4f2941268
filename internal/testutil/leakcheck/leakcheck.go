// Package leakcheck has the tests of a package fail if they leave a goroutine.
package leakcheck

import (
	"testing"

	"go.uber.org/goleak"
)

// Main runs the tests of m, and exits. The runtime's own clean-ups come when they like.
func Main(m *testing.M, options ...goleak.Option) {
	goleak.VerifyTestMain(m, append(options, goleak.IgnoreAnyFunction("runtime.runCleanups"))...)
}
