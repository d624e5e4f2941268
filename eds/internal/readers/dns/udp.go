package dns

import (
	"context"
	"errors"
	"net"
	"runtime"
	"sync"
	"time"

	"golang.org/x/net/ipv4"
)

// batchSize is how many queries are read, or responses written, per system call.
const batchSize = 32

// maxReaders limits the goroutines that share the socket. One reads while the others respond.
const maxReaders = 4

// ServeUDP serves conn until ctx is done, and then closes it.
func (s *Server) ServeUDP(ctx context.Context, conn *net.UDPConn) {
	defer context.AfterFunc(ctx, func() { _ = conn.Close() })()
	socket, err := newSocket(conn)
	if err != nil {
		s.Logger.Warn("DNS responses may be sent from a different address than was queried: "+
			"pass a specific address to --dns", "err", err)
	}
	var readers sync.WaitGroup
	for range min(runtime.GOMAXPROCS(0), maxReaders) {
		readers.Go(func() { s.readUDP(ctx, socket) })
	}
	readers.Wait()
}

// readUDP answers queries until conn is closed.
func (s *Server) readUDP(ctx context.Context, conn socket) {
	in, out := newBatch(), newBatch()
	for {
		n, err := conn.ReadBatch(in, 0)
		if errors.Is(err, net.ErrClosed) {
			return
		}
		if err != nil {
			s.backOffAfterError(ctx, err)
			continue
		}
		now, answers := time.Now(), 0
		for _, m := range in[:n] {
			from, ok := m.Addr.(*net.UDPAddr)
			if !ok {
				continue
			}
			to := &out[answers]
			if b := s.answerUDP(to.Buffers[0], m.Buffers[0][:m.N], from.AddrPort().Addr(), now); b != nil {
				to.Buffers[0], to.Addr, to.OOB = b, from, conn.replyControlMessage(m.OOB[:m.NN])
				answers++
			}
		}
		conn.write(out[:answers])
	}
}

func newBatch() []ipv4.Message {
	list := make([]ipv4.Message, batchSize)
	for i := range list {
		list[i].Buffers, list[i].OOB = [][]byte{make([]byte, maxUDP)}, make([]byte, controlSize)
	}
	return list
}
