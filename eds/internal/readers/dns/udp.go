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
	sock, err := newSocket(conn)
	if err != nil {
		// The socket still works, but cannot choose its source address.
		s.Logger.Warn("DNS responses may be sent from a different address than was queried: "+
			"pass a specific address to --dns", "err", err)
	}
	var readers sync.WaitGroup
	for range min(runtime.GOMAXPROCS(0), maxReaders) {
		readers.Go(func() { s.readUDP(ctx, sock) })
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
		now, numResponses := time.Now(), 0
		for _, request := range in[:n] {
			from, ok := request.Addr.(*net.UDPAddr)
			if !ok {
				continue
			}
			response := &out[numResponses]
			if b := s.answerUDP(response.Buffers[0],
				request.Buffers[0][:request.N], from.AddrPort().Addr(), now); b != nil {
				response.Buffers[0], response.Addr, response.OOB = b,
					from, conn.replyControlMessage(request.OOB[:request.NN])
				numResponses++
			}
		}
		conn.write(out[:numResponses])
	}
}

func newBatch() []ipv4.Message {
	list := make([]ipv4.Message, batchSize)
	for i := range list {
		list[i].Buffers, list[i].OOB = [][]byte{make([]byte, maxUDPSize)}, make([]byte, controlSize)
	}
	return list
}
