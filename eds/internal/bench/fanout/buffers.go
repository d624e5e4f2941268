package main

import (
	"sync"

	"google.golang.org/grpc/mem"
)

// unclearedPool is a buffer pool that does not zero buffers when it reuses them. gRPC's own pool does, which takes a
// client longer than the read itself. Envoy does not zero its buffers either.
type unclearedPool struct{ pool sync.Pool }

var _ mem.BufferPool = (*unclearedPool)(nil)

// frameSize is HTTP/2's default maximum frame payload, in bytes.
const frameSize = 16 << 10

// Get returns a buffer of n bytes with arbitrary content.
func (d *unclearedPool) Get(n int) *[]byte {
	if n > frameSize {
		return new(make([]byte, n))
	}
	b, ok := d.pool.Get().(*[]byte)
	if !ok {
		b = new(make([]byte, frameSize))
	}
	*b = (*b)[:n]
	return b
}

// Put returns a buffer to the pool.
func (d *unclearedPool) Put(b *[]byte) {
	if cap(*b) == frameSize {
		d.pool.Put(b)
	}
}
