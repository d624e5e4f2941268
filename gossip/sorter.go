package gossip

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/netip"
	"sync"
	"time"

	"github.com/hashicorp/memberlist"

	"github.com/rollcall-fleet/rollcall/fleet"
	"github.com/rollcall-fleet/rollcall/gossip/internal/link"
	"github.com/rollcall-fleet/rollcall/internal/limit/fairsem"
)

const (
	// headerTimeout is how long a new connection may take to send the bytes that identify its protocol.
	firstWordWait = 3 * time.Second

	// maxQueueWait is how long a connection may wait for capacity. Its peer has given up by then.
	roomWait = 10 * time.Second

	// maxQueued limits the connections that wait for capacity. One address may have a quarter of them. Further
	// connections stay in the kernel's backlog.
	maxQueued = 128

	// plainStreamCost is the number of bytes charged for an unencrypted stream, which does not declare its size. The
	// real size may be anything, but a pool without keys cannot tell members from attackers anyway.
	plainStream = 1 << 20

	// maxStreamSize is the largest message that memberlist 0.7.0 reads (maxPushStateBytes in net.go), plus room for the
	// encryption overhead.
	maxStream = 20<<20 + 1<<10
)

// A memberlist stream starts with the pool's label, if it has one, followed by an encrypted message. These are the type
// bytes of the two (messageType in memberlist's net.go).
const (
	streamLabeled   = 244
	streamEncrypted = 10
)

// readHeader returns these values instead of a size for streams that are not memberlist's.
const (
	linkStream   = 0
	tunnelStream = -1
)

// errNoData means that a connection closed without sending its header. Either the peer was stopped right after it
// connected, or it was only checking whether the port is open.
var errSilent = errors.New("closed before anything was said")

// streamMux wraps a transport and routes each incoming TCP connection, by its first bytes, to memberlist or to the
// handler for links or tunnels.
//
// It also limits resource use before authentication. memberlist reads a whole message before it decrypts it, so
// streamMux limits both the number of connections and the total size of the messages being read.
type sorter struct {
	memberlist.Transport
	sorterOptions
	streams chan net.Conn
	slots   chan struct{} // One slot per open or queued connection. While it is full, no connection is accepted.

	conns, bytes *fairsem.Budget
	once         sync.Once
	ctx          context.Context // Cancelled by Shutdown.
	end          context.CancelFunc
	readers      sync.WaitGroup

	mu   sync.Mutex
	open map[net.Conn]bool // Connections whose header has not been read yet. Nil after Shutdown.
}

// streamMuxOptions configures a streamMux.
type sorterOptions struct {
	links   func(net.Conn) // Handles a link after its preamble has been read. It may block.
	tunnels func(net.Conn) // Handles a tunnel after its preamble has been read.
	refused func()         // Called for each connection that is rejected for lack of capacity.
	log     *slog.Logger
	conns   int   // Limit on open connections.
	bytes   int64 // Limit on the total size of the messages being read.
}

func newSorter(t memberlist.Transport, o sorterOptions) *sorter {
	s := &sorter{
		Transport: t, sorterOptions: o, streams: make(chan net.Conn), slots: make(chan struct{}, o.conns+maxQueued),
		conns: fairsem.New(fairsem.Options{Total: int64(o.conns), Waiting: o.conns + maxQueued, Each: maxQueued / 4, Most: roomWait}),
		bytes: fairsem.New(fairsem.Options{Total: o.bytes, Waiting: o.conns, Most: roomWait}),
		open:  make(map[net.Conn]bool),
	}
	s.ctx, s.end = context.WithCancel(context.Background())
	s.readers.Go(s.run)
	return s
}

// StreamCh implements memberlist.Transport.
func (s *sorter) StreamCh() <-chan net.Conn { return s.streams }

// Shutdown implements memberlist.Transport. It returns once the reading goroutines have exited.
func (s *sorter) Shutdown() error {
	s.once.Do(func() {
		s.end()
		s.mu.Lock()
		for conn := range s.open {
			_ = conn.Close()
		}
		s.open = nil
		s.mu.Unlock()
	})
	err := s.Transport.Shutdown()
	s.readers.Wait()
	return err
}

func (s *sorter) run() {
	for {
		select {
		case <-s.ctx.Done():
			return
		case s.slots <- struct{}{}:
		}
		select {
		case <-s.ctx.Done():
			return
		case conn := <-s.Transport.StreamCh():
			s.readers.Go(func() { s.admit(conn) })
		}
	}
}

// admit waits until the connection limit allows conn, and then routes it.
func (s *sorter) admit(conn net.Conn) {
	a := &admitted{Conn: conn, party: fleet.PartyOf(conn.RemoteAddr().String()), sorter: s}
	if err := s.conns.Take(s.ctx, a.party, 1); err != nil {
		s.refuse(conn, err)
		_ = conn.Close()
		<-s.slots
		return
	}
	if !s.add(conn) {
		_ = a.Close()
		return
	}
	s.sort(a)
}

func (s *sorter) refuse(conn net.Conn, why error) {
	if s.ctx.Err() == nil {
		s.refused()
		s.log.Debug("closed a connection to the gossip port", "from", conn.RemoteAddr(), "reason", why)
	}
}

// add registers conn to be closed by Shutdown. It returns false if Shutdown has already been called.
func (s *sorter) add(conn net.Conn) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.open == nil {
		return false
	}
	s.open[conn] = true
	return true
}

func (s *sorter) remove(conn net.Conn) {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.open, conn)
}

// route identifies the connection's protocol from its first bytes, reserves the bytes that its message needs, and
// passes it on.
func (s *sorter) sort(a *admitted) {
	_ = a.SetReadDeadline(time.Now().Add(firstWordWait))
	size, err := a.begin()
	s.remove(a.Conn)
	if err == nil && size > 0 {
		if err = s.bytes.Take(s.ctx, a.party, size); err == nil {
			a.bytes = size
		} else {
			s.refuse(a.Conn, err)
		}
	}
	switch {
	case err != nil:
		if errors.Is(err, io.EOF) {
			err = errSilent
		}
		s.log.Debug("closed a connection to the gossip port", "from", a.RemoteAddr(), "reason", err)
		_ = a.Close()
	case size == linkStream:
		a.release() // Links have their own limits.
		s.links(a.Conn)
	case size == tunnelStream:
		a.release()
		s.tunnels(a.Conn)
	default:
		s.pass(a)
	}
}

// passToMemberlist hands a stream to memberlist, which sets its own deadlines.
func (s *sorter) pass(conn net.Conn) {
	select {
	case s.streams <- conn:
	case <-s.ctx.Done():
		_ = conn.Close()
	}
}

// admittedConn is a connection that holds a share of the streamMux's budgets until it is closed.
type admitted struct {
	net.Conn
	sorter *sorter
	party  netip.Addr
	bytes  int64  // Bytes reserved from the budget.
	first  []byte // Bytes that peek has read and Read has not yet returned.
	once   sync.Once
}

// readHeader reads just enough to identify the stream. For a link or tunnel, it consumes the preamble and returns
// linkStream or tunnelStream. Otherwise it returns the number of bytes to reserve.
func (a *admitted) begin() (size int64, err error) {
	kind, err := a.peek(1)
	if err != nil {
		return 0, err
	}
	if kind[0] == link.Preamble[0] {
		rest, err := a.peek(len(link.Preamble) - 1)
		switch {
		case err != nil:
			return 0, err
		case string(rest) == link.Preamble[1:]:
			return linkStream, nil
		case string(rest) == link.TunnelPreamble[1:]:
			return tunnelStream, nil
		default:
			return 0, errors.New("it is neither a stream of gossip nor a link of this version")
		}
	}
	if kind[0] == streamLabeled {
		length, err := a.peek(1)
		if err != nil {
			return 0, err
		}
		if _, err := a.peek(int(length[0])); err != nil {
			return 0, err
		}
		if kind, err = a.peek(1); err != nil {
			return 0, err
		}
	}
	if kind[0] != streamEncrypted {
		return plainStream, nil
	}
	length, err := a.peek(4)
	if err != nil {
		return 0, err
	}
	if size = int64(binary.BigEndian.Uint32(length)); size > maxStream {
		return 0, fmt.Errorf("it says that %d bytes follow, at most %d are read", size, maxStream)
	}
	return max(size, 1), nil
}

// peek reads the next n bytes and saves them, so that Read returns them again.
func (a *admitted) peek(n int) ([]byte, error) {
	b := make([]byte, n)
	_, err := io.ReadFull(a.Conn, b)
	a.first = append(a.first, b...)
	return b, err
}

// Read implements net.Conn.
func (a *admitted) Read(p []byte) (int, error) {
	if len(a.first) == 0 {
		return a.Conn.Read(p)
	}
	n := copy(p, a.first)
	a.first = a.first[n:]
	return n, nil
}

// Close implements net.Conn.
func (a *admitted) Close() error {
	err := a.Conn.Close()
	a.release()
	return err
}

// release returns the connection's share of the budgets. It is idempotent.
func (a *admitted) release() {
	a.once.Do(func() {
		if a.bytes > 0 {
			a.sorter.bytes.Give(a.party, a.bytes)
		}
		a.sorter.conns.Give(a.party, 1)
		<-a.sorter.slots
	})
}
