package e2e

import (
	"sync"

	"github.com/rollcall-fleet/rollcall/e2e/callers"
)

// grpcPrograms serve all tests: they cost more to build than what a test does with them.
var grpcPrograms struct {
	sync.Mutex
	built *callers.Programs // nil until a test wants some
}

// connections are those on which backends were called.
type connections struct{ seen sync.Map }

// Len returns how many there were.
func (c *connections) Len() (n int) {
	c.seen.Range(func(any, any) bool { n++; return true })
	return n
}
