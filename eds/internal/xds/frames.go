package xds

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"sync"
	"time"

	"google.golang.org/grpc/credentials"

	"github.com/rollcall-fleet/rollcall/fleet"
	"github.com/rollcall-fleet/rollcall/internal/certs"
	"github.com/rollcall-fleet/rollcall/internal/limit/fairsem"
)

// gRPC buffers each incoming message until it is complete, and does not limit the total size of these buffers. A
// connection with thousands of streams could start a large message on each of them. This file therefore parses the
// HTTP/2 frames before gRPC sees them, and charges the bytes of incomplete messages to a shared budget. Most messages
// arrive in a single frame and are never charged.

const (
	frameHeaderSize       = 9 // Length, type, flags and stream ID (RFC 9113, section 4.1).
	messageHeaderSize     = 5 // Compression flag and length (Length-Prefixed-Message in gRPC over HTTP/2).
	frameData             = 0x0
	frameReset            = 0x3
	flagEndStream         = 0x1
	flagPadded            = 0x8
	budgetTimeout         = 5 * time.Second // How long a read waits for room in the budget.
	maxIncompleteMessages = 100_000         // Maximum number of streams with an incomplete message on one connection.
	maxBudgetWaiters      = 10_000          // Maximum number of connections and polls that may wait for the budget.
)

var errTooManyIncomplete = errors.New("too many incomplete messages on one connection")

// meteredCredentials wraps every connection of a gRPC server in a meteredConn. Transport credentials are the hook that
// gives access to a connection after TLS decryption.
type meteredCredentials struct {
	credentials.TransportCredentials
	budget    *fairsem.Semaphore
	onRefused func() // Called for each connection that is closed because the budget is exhausted.
	failures  *certs.Failures
}

// ServerHandshake implements credentials.TransportCredentials.
func (m meteredCredentials) ServerHandshake(raw net.Conn) (net.Conn, credentials.AuthInfo, error) {
	conn, info, err := m.TransportCredentials.ServerHandshake(raw)
	if err != nil {
		m.failures.Add(raw.RemoteAddr().String(), err.Error())
		return nil, nil, err
	}
	pinging := &pingingConn{Conn: &prefaceConn{Conn: conn, failures: m.failures}}
	metered := newMeteredConn(pinging, m.budget, m.onRefused)
	metered.onPingAck = pinging.onPingAck
	return metered, info, nil
}

// Clone implements credentials.TransportCredentials.
func (m meteredCredentials) Clone() credentials.TransportCredentials {
	return meteredCredentials{m.TransportCredentials.Clone(), m.budget, m.onRefused, m.failures}
}

// meteredConn parses the frames that a client sends, and charges incomplete messages to a budget. Only one goroutine
// may call Read, but any goroutine may call Close.
type meteredConn struct {
	net.Conn
	budget    *fairsem.Semaphore
	onRefused func()
	onPingAck func() // Called for each ping ACK. It may be nil.
	// The client's machine, whose share of the budget is limited. See fleet.Party.
	party  netip.Addr
	ctx    context.Context // Canceled by Close.
	cancel context.CancelFunc

	// These fields belong to the goroutine that calls Read.
	skip     int // Number of upcoming bytes that are neither a frame header nor message data.
	header   []byte
	frame    dataFrame
	messages map[uint32]*partialMessage // Incomplete messages by stream ID.
	err      error

	mu       sync.Mutex
	reserved int64 // Bytes that this connection has taken from the budget.
	closed   bool
}

// dataFrame describes the DATA frame whose payload is being read.
type dataFrame struct {
	remaining int // Payload bytes that have not been read yet.
	stream    uint32
	flags     byte
	padded    bool // True until the first byte, which holds the padding length, has been read.
	padding   int
}

// partialMessage describes a gRPC message that has not arrived completely.
type partialMessage struct {
	header    []byte
	remaining int   // Bytes still to come. Valid only once the header is complete.
	reserved  int64 // Bytes that this message has taken from the budget.
}

func newMeteredConn(conn net.Conn, budget *fairsem.Semaphore, onRefused func()) *meteredConn {
	m := &meteredConn{
		Conn:      conn,
		budget:    budget,
		onRefused: onRefused,
		party:     fleet.PartyOf(conn.RemoteAddr().String()),
		skip:      len(http2Preface),
		messages:  make(map[uint32]*partialMessage),
	}
	m.ctx, m.cancel = context.WithCancel(context.Background())
	return m
}

// Read implements net.Conn. It returns data only after charging it to the budget.
func (m *meteredConn) Read(p []byte) (int, error) {
	if m.err != nil {
		return 0, m.err
	}
	n, err := m.Conn.Read(p)
	if m.err = m.parseFrames(p[:n]); m.err != nil {
		return 0, m.err
	}
	return n, err
}

// Close implements net.Conn.
func (m *meteredConn) Close() error {
	m.cancel()
	m.mu.Lock()
	m.closed = true
	if m.reserved > 0 {
		m.budget.Release(m.party, m.reserved)
		m.reserved = 0
	}
	m.mu.Unlock()
	return m.Conn.Close()
}

// reserve takes n bytes from the budget, and waits for them if necessary.
func (m *meteredConn) reserve(n int) error {
	if err := m.budget.Acquire(m.ctx, m.party, int64(n)); err != nil {
		if m.ctx.Err() == nil {
			m.onRefused()
		}
		return fmt.Errorf("read requests: %w", err)
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.closed {
		m.budget.Release(m.party, int64(n))
		return net.ErrClosed
	}
	m.reserved += int64(n)
	return nil
}

func (m *meteredConn) release(n int64) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if n > 0 && !m.closed {
		m.budget.Release(m.party, n)
		m.reserved -= n
	}
}

// parseFrames advances the frame parser over b.
func (m *meteredConn) parseFrames(b []byte) error {
	for len(b) > 0 {
		switch {
		case m.skip > 0:
			n := min(m.skip, len(b))
			m.skip, b = m.skip-n, b[n:]
		case m.frame.remaining > 0:
			n, err := m.parsePayload(b)
			if err != nil {
				return err
			}
			b = b[n:]
		default:
			n := min(frameHeaderSize-len(m.header), len(b))
			m.header, b = append(m.header, b[:n]...), b[n:]
			if len(m.header) == frameHeaderSize {
				m.beginFrame()
			}
		}
	}
	return nil
}

// beginFrame handles a complete frame header.
func (m *meteredConn) beginFrame() {
	h := m.header
	m.header = h[:0]
	length := frameLength(h)
	stream := binary.BigEndian.Uint32(h[5:]) &^ (1 << 31)
	switch h[3] {
	case frameData:
		m.frame = dataFrame{
			remaining: length,
			flags:     h[4],
			stream:    stream,
			padded:    h[4]&flagPadded != 0,
		}
		if length == 0 {
			m.endFrame()
		}
	case frameReset:
		m.discardStream(stream)
		m.skip = length
	case framePing:
		if m.skip = length; h[4]&flagAck != 0 && m.onPingAck != nil {
			m.onPingAck()
		}
	default:
		m.skip = length
	}
}

func frameLength(head []byte) int { return int(head[0])<<16 | int(head[1])<<8 | int(head[2]) }

// parsePayload consumes part of a DATA frame's payload, and returns the number of bytes consumed.
func (m *meteredConn) parsePayload(b []byte) (int, error) {
	f := &m.frame
	if f.padded {
		f.padded, f.padding = false, int(b[0])
		if f.remaining--; f.remaining == 0 {
			m.endFrame()
		}
		return 1, nil
	}
	n := min(f.remaining-min(f.padding, f.remaining), len(b))
	if n == 0 { // Only padding remains.
		m.skip, f.remaining = f.remaining, 0
		m.endFrame()
		return 0, nil
	}
	if err := m.parseMessages(f.stream, b[:n]); err != nil {
		return 0, err
	}
	if f.remaining -= n; f.remaining == 0 {
		m.endFrame()
	}
	return n, nil
}

// endFrame handles the end of a DATA frame.
func (m *meteredConn) endFrame() {
	if m.frame.flags&flagEndStream != 0 {
		m.discardStream(m.frame.stream)
	}
	m.frame.remaining = 0
}

// parseMessages advances the gRPC message parser of one stream over b.
func (m *meteredConn) parseMessages(stream uint32, b []byte) error {
	msg := m.messages[stream]
	for len(b) > 0 {
		if msg == nil {
			msg = &partialMessage{}
		}
		if len(msg.header) < messageHeaderSize {
			n := min(messageHeaderSize-len(msg.header), len(b))
			msg.header, b = append(msg.header, b[:n]...), b[n:]
			if len(msg.header) < messageHeaderSize {
				break
			}
			msg.remaining = int(binary.BigEndian.Uint32(msg.header[1:]))
		}
		n := min(msg.remaining, len(b))
		msg.remaining, b = msg.remaining-n, b[n:]
		if msg.remaining == 0 {
			m.finishMessage(stream, msg)
			msg = nil
			continue
		}
		if err := m.reserve(n); err != nil {
			return err
		}
		msg.reserved += int64(n)
	}
	if msg != nil {
		if len(m.messages) >= maxIncompleteMessages && m.messages[stream] == nil {
			return errTooManyIncomplete
		}
		m.messages[stream] = msg
	}
	return nil
}

func (m *meteredConn) finishMessage(stream uint32, msg *partialMessage) {
	m.release(msg.reserved)
	delete(m.messages, stream)
}

func (m *meteredConn) discardStream(stream uint32) {
	if msg := m.messages[stream]; msg != nil {
		m.finishMessage(stream, msg)
	}
}
