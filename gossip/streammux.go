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
	headerTimeout = 3 * time.Second

	// maxQueueWait is how long a connection may wait for capacity. Its peer has given up by then.
	maxQueueWait = 10 * time.Second

	// maxQueued limits the connections that wait for capacity. One address may have a quarter of them. Further
	// connections stay in the kernel's backlog.
	maxQueued = 128

	// plainStreamCost is the number of bytes charged for an unencrypted stream, which does not declare its size. The
	// real size may be anything, but a pool without keys cannot tell members from attackers anyway.
	plainStreamCost = 1 << 20

	// maxStreamSize is the largest message that memberlist 0.7.0 reads (maxPushStateBytes in net.go), plus room for the
	// encryption overhead.
	maxStreamSize = 20<<20 + 1<<10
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
var errNoData = errors.New("connection closed before any data was sent")

// streamMux wraps a transport and routes each incoming TCP connection, by its first bytes, to one of three users of the
// gossip port:
//   - memberlist itself
//   - links, the long-lived connections that EDS servers open to members to watch their health
//   - tunnels, the connections that agents open to EDS servers
//
// It also limits resource use before authentication. memberlist reads a whole message before it decrypts it, so
// streamMux has two budgets: the number of connections, and the total size of the messages being read. Both are shared
// fairly between parties, where a party is roughly one IP address (see fleet.Party).
type streamMux struct {
	memberlist.Transport
	streamMuxOptions
	streams chan net.Conn
	slots   chan struct{} // One slot per open or queued connection. While it is full, no connection is accepted.

	connBudget, byteBudget *fairsem.Semaphore
	once                   sync.Once
	ctx                    context.Context // Cancelled by Shutdown.
	cancel                 context.CancelFunc
	readers                sync.WaitGroup

	mu       sync.Mutex
	unrouted map[net.Conn]bool // Connections whose header has not been read yet. Nil after Shutdown.
}

// streamMuxOptions configures a streamMux.
type streamMuxOptions struct {
	onLink   func(net.Conn) // Handles a link after its preamble has been read. It may block.
	onTunnel func(net.Conn) // Handles a tunnel after its preamble has been read.
	onReject func()         // Called for each connection that is rejected for lack of capacity.
	log      *slog.Logger
	maxConns int   // Limit on open connections.
	maxBytes int64 // Limit on the total size of the messages being read.
}

func newStreamMux(t memberlist.Transport, o streamMuxOptions) *streamMux {
	s := &streamMux{
		Transport:        t,
		streamMuxOptions: o,
		streams:          make(chan net.Conn),
		slots:            make(chan struct{}, o.maxConns+maxQueued),
		connBudget: fairsem.New(fairsem.Options{
			Total:              int64(o.maxConns),
			MaxWaiters:         o.maxConns + maxQueued,
			MaxWaitersPerParty: maxQueued / 4,
			MaxWait:            maxQueueWait,
		}),
		byteBudget: fairsem.New(fairsem.Options{Total: o.maxBytes, MaxWaiters: o.maxConns, MaxWait: maxQueueWait}),
		unrouted:   make(map[net.Conn]bool),
	}
	s.ctx, s.cancel = context.WithCancel(context.Background())
	s.readers.Go(s.run)
	return s
}

// StreamCh implements memberlist.Transport.
func (s *streamMux) StreamCh() <-chan net.Conn { return s.streams }

// Shutdown implements memberlist.Transport. It returns once the reading goroutines have exited.
func (s *streamMux) Shutdown() error {
	s.once.Do(func() {
		s.cancel()
		s.mu.Lock()
		for conn := range s.unrouted {
			_ = conn.Close()
		}
		s.unrouted = nil
		s.mu.Unlock()
	})
	err := s.Transport.Shutdown()
	s.readers.Wait()
	return err
}

func (s *streamMux) run() {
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
func (s *streamMux) admit(conn net.Conn) {
	admitted := &admittedConn{Conn: conn, party: fleet.PartyOf(conn.RemoteAddr().String()), mux: s}
	if err := s.connBudget.Acquire(s.ctx, admitted.party, 1); err != nil {
		s.reject(conn, err)
		_ = conn.Close()
		<-s.slots
		return
	}
	if !s.add(conn) {
		_ = admitted.Close()
		return
	}
	s.route(admitted)
}

func (s *streamMux) reject(conn net.Conn, why error) {
	if s.ctx.Err() == nil {
		s.onReject()
		s.log.Debug("closed a connection to the gossip port", "from", conn.RemoteAddr(), "reason", why)
	}
}

// add registers conn to be closed by Shutdown. It returns false if Shutdown has already been called.
func (s *streamMux) add(conn net.Conn) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.unrouted == nil {
		return false
	}
	s.unrouted[conn] = true
	return true
}

func (s *streamMux) remove(conn net.Conn) {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.unrouted, conn)
}

// route identifies the connection's protocol from its first bytes, reserves the bytes that its message needs, and
// passes it on.
func (s *streamMux) route(conn *admittedConn) {
	_ = conn.SetReadDeadline(time.Now().Add(headerTimeout))
	size, err := conn.readHeader()
	s.remove(conn.Conn)
	if err == nil && size > 0 {
		if err = s.byteBudget.Acquire(s.ctx, conn.party, size); err == nil {
			conn.reserved = size
		} else {
			s.reject(conn.Conn, err)
		}
	}
	switch {
	case err != nil:
		if errors.Is(err, io.EOF) {
			err = errNoData
		}
		s.log.Debug("closed a connection to the gossip port", "from", conn.RemoteAddr(), "reason", err)
		_ = conn.Close()
	case size == linkStream:
		conn.release() // Links have their own limits.
		s.onLink(conn.Conn)
	case size == tunnelStream:
		conn.release()
		s.onTunnel(conn.Conn)
	default:
		s.passToMemberlist(conn)
	}
}

// passToMemberlist hands a stream to memberlist, which sets its own deadlines.
func (s *streamMux) passToMemberlist(conn net.Conn) {
	select {
	case s.streams <- conn:
	case <-s.ctx.Done():
		_ = conn.Close()
	}
}

// admittedConn is a connection that holds a share of the streamMux's budgets until it is closed.
type admittedConn struct {
	net.Conn
	mux      *streamMux
	party    netip.Addr
	reserved int64  // Bytes reserved from the budget.
	peeked   []byte // Bytes that peek has read and Read has not yet returned.
	once     sync.Once
}

// readHeader reads just enough to identify the stream. For a link or tunnel, it consumes the preamble and returns
// linkStream or tunnelStream. Otherwise it returns the number of bytes to reserve.
func (c *admittedConn) readHeader() (size int64, err error) {
	kind, err := c.peek(1)
	if err != nil {
		return 0, err
	}
	if kind[0] == link.Preamble[0] {
		rest, err := c.peek(len(link.Preamble) - 1)
		switch {
		case err != nil:
			return 0, err
		case string(rest) == link.Preamble[1:]:
			return linkStream, nil
		case string(rest) == link.TunnelPreamble[1:]:
			return tunnelStream, nil
		default:
			return 0, errors.New("it is neither a gossip stream nor a supported version of a link")
		}
	}
	if kind[0] == streamLabeled {
		length, err := c.peek(1)
		if err != nil {
			return 0, err
		}
		if _, err := c.peek(int(length[0])); err != nil {
			return 0, err
		}
		if kind, err = c.peek(1); err != nil {
			return 0, err
		}
	}
	if kind[0] != streamEncrypted {
		return plainStreamCost, nil
	}
	length, err := c.peek(4)
	if err != nil {
		return 0, err
	}
	if size = int64(binary.BigEndian.Uint32(length)); size > maxStreamSize {
		return 0, fmt.Errorf("it declares a message of %d bytes, at most %d are allowed", size, maxStreamSize)
	}
	// A size of zero would be mistaken for linkStream.
	return max(size, 1), nil
}

// peek reads the next n bytes and saves them, so that Read returns them again.
func (c *admittedConn) peek(n int) ([]byte, error) {
	b := make([]byte, n)
	_, err := io.ReadFull(c.Conn, b)
	c.peeked = append(c.peeked, b...)
	return b, err
}

// Read implements net.Conn.
func (c *admittedConn) Read(p []byte) (int, error) {
	if len(c.peeked) == 0 {
		return c.Conn.Read(p)
	}
	n := copy(p, c.peeked)
	c.peeked = c.peeked[n:]
	return n, nil
}

// Close implements net.Conn.
func (c *admittedConn) Close() error {
	err := c.Conn.Close()
	c.release()
	return err
}

// release returns the connection's share of the budgets. It is idempotent.
func (c *admittedConn) release() {
	c.once.Do(func() {
		if c.reserved > 0 {
			c.mux.byteBudget.Release(c.party, c.reserved)
		}
		c.mux.connBudget.Release(c.party, 1)
		<-c.mux.slots
	})
}
