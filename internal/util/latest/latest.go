// Package latest passes values to a goroutine that only needs the most recent one. A new value replaces one that has
// not been received yet, so the sender never blocks.
package latest

// Value is a channel that holds the most recent unreceived value. Receive from it directly, but send only with Put.
type Value[T any] chan T

// New returns an empty Value.
func New[T any]() Value[T] { return make(Value[T], 1) }

// Put replaces any pending value with t. It never blocks. It must not be called concurrently.
func (v Value[T]) Put(t T) {
	select {
	case <-v:
	default:
	}
	v <- t
}
