package main

import (
	"bytes"
	"context"
	"io"
	"net"
	"sync"
	"time"

	"github.com/rollcall-fleet/rollcall/internal/util/backoff"
)

// These limit the data in flight in each direction, to much more than any flow-control window that is measured.
const (
	maxChunkSize      = 64 << 10
	maxChunksInFlight = 8192
)

// delayedLink delays the data of connections in both directions, without limiting their bandwidth. It does that in this
// process, because not every kernel has netem. The flow control of HTTP/2 therefore sees the delay, but TCP does not.
type delayedLink struct {
	delay   time.Duration
	ctx     context.Context // Done once the link is closed.
	cancel  context.CancelFunc
	copying sync.WaitGroup
}

// newDelayedLink returns a link with the given one-way delay. The caller must call close.
func newDelayedLink(ctx context.Context, delay time.Duration) *delayedLink {
	ctx, cancel := context.WithCancel(ctx)
	return &delayedLink{delay: delay, ctx: ctx, cancel: cancel}
}

// close closes all connections.
func (l *delayedLink) close() {
	l.cancel()
	l.copying.Wait()
}

// wrap returns a connection that leads to remote through the link.
func (l *delayedLink) wrap(remote net.Conn) net.Conn {
	local, inner := net.Pipe()
	l.copying.Go(func() {
		<-l.ctx.Done()
		_ = inner.Close()
		_ = remote.Close()
	})
	l.forward(remote, inner)
	l.forward(inner, remote)
	return local
}

// forward starts copying from src to dst, and closes dst after the last byte.
func (l *delayedLink) forward(dst io.WriteCloser, src io.Reader) {
	type chunk struct {
		data []byte
		due  time.Time
	}
	inFlight := make(chan chunk, maxChunksInFlight)
	l.copying.Go(func() {
		defer close(inFlight)
		buffer := make([]byte, maxChunkSize)
		for {
			n, err := src.Read(buffer)
			if err != nil {
				return
			}
			inFlight <- chunk{bytes.Clone(buffer[:n]), time.Now().Add(l.delay)}
		}
	})
	l.copying.Go(func() {
		defer dst.Close()
		// This loop continues after an error, so that the reader never stays blocked. The transfer reports the failure.
		for c := range inFlight {
			if wait := time.Until(c.due); wait > 0 {
				_ = backoff.Sleep(l.ctx, wait)
			}
			_, _ = dst.Write(c.data)
		}
	})
}
