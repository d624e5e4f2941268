package main

import (
	"context"
	"fmt"
	"io"
	"net"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"
)

// rawWriter is a baseline server that only writes bytes to plain TCP connections. It shows how much of a push's time is
// spent in the kernel and the clients.
type rawWriter struct {
	size int // Bytes to write per change.

	mu    sync.Mutex
	conns []net.Conn
}

func (w *rawWriter) serve(ctx context.Context, lis net.Listener) error {
	defer context.AfterFunc(ctx, func() { _ = lis.Close() })()
	for {
		conn, err := lis.Accept()
		if err != nil {
			w.mu.Lock()
			defer w.mu.Unlock()
			for _, c := range w.conns {
				_ = c.Close()
			}
			return nil
		}
		w.mu.Lock()
		w.conns = append(w.conns, conn)
		w.mu.Unlock()
	}
}

// load sets the number of bytes to write per change. A rawWriter has no endpoints, so size.Endpoints carries that
// number, and size.Services is ignored.
func (w *rawWriter) load(size dataSize) error {
	w.size = size.Endpoints
	return nil
}

// change writes to all clients, with one goroutine per client as in a real server. It returns the time just before the
// first write. It ignores its arguments, the service and the mark, because the bytes have no meaning.
func (w *rawWriter) change(int, int) (time.Time, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	b, at := make([]byte, w.size), time.Now()
	for _, conn := range w.conns {
		go func() { _, _ = conn.Write(b) }()
	}
	return at, nil
}

// measureRawWrites measures how long the given number of clients take to receive size bytes each from a rawWriter.
func (b *bench) measureRawWrites(clients, size, trials int) (latencies []time.Duration, err error) {
	c, err := b.startServer("writer")
	if err != nil {
		return nil, err
	}
	defer c.stop()
	if _, err := c.send(command{Do: doLoad, Load: dataSize{Services: 1, Endpoints: size}}); err != nil {
		return nil, err
	}
	conns := make([]net.Conn, clients)
	// hello is the server process's first reply. Its GRPC field holds the listening address, even for plain TCP.
	for i := range conns {
		if conns[i], err = net.Dial("tcp", c.hello.GRPC); err != nil {
			return nil, err
		}
		defer conns[i].Close()
	}
	time.Sleep(settleDelay)
	for range trials {
		var group errgroup.Group
		for _, conn := range conns {
			group.Go(func() error { return discardBytes(conn, size) })
		}
		a, err := c.send(command{Do: doChange})
		if err != nil {
			return nil, err
		}
		if err := group.Wait(); err != nil {
			return nil, fmt.Errorf("read %d bytes: %w", size, err)
		}
		latencies = append(latencies, time.Since(a.At))
	}
	return latencies, nil
}

// discardBytes reads and discards size bytes, with the same read size as the xDS clients.
func discardBytes(r io.Reader, size int) error {
	b := make([]byte, readSize)
	for size > 0 {
		n, err := r.Read(b[:min(size, len(b))])
		if err != nil {
			return err
		}
		size -= n
	}
	return nil
}
