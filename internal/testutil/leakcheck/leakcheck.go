// Package leakcheck fails a package's tests if they leak a goroutine.
package leakcheck

import (
	"testing"

	"go.uber.org/goleak"
)

// Main runs the tests, checks for leaks and exits. It ignores the runtime's cleanup goroutine, which can run at any
// time.
func Main(m *testing.M, options ...goleak.Option) {
	goleak.VerifyTestMain(m, append(options, goleak.IgnoreAnyFunction("runtime.runCleanups"))...)
}
