package e2e

import "sync"

// connections are those on which backends were called.
type connections struct{ seen sync.Map }

// Len returns how many there were.
func (c *connections) Len() (n int) {
	c.seen.Range(func(any, any) bool { n++; return true })
	return n
}
