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
	frameHead     = 9 // Length, type, flags and stream ID (RFC 9113, section 4.1).
	messageHead   = 5 // Compression flag and length (Length-Prefixed-Message in gRPC over HTTP/2).
	frameData     = 0x0
	frameReset    = 0x3
	flagEnd       = 0x1
	flagPadded    = 0x8
	messageWait   = 5 * time.Second // How long a read waits for room in the budget.
	maxIncomplete = 100_000         // Maximum number of streams with an incomplete message on one connection.
	budgetWaiters = 10_000          // Maximum number of connections and polls that may wait for the budget.
)

var errIncomplete = errors.New("too many incomplete messages on one connection")

// meteredCredentials wraps every connection of a gRPC server in a meteredConn. Transport credentials are the hook that
// gives access to a connection after TLS decryption.
type metered struct {
	credentials.TransportCredentials
	room     *fairsem.Budget
	refused  func() // Called for each connection that is closed because the budget is exhausted.
	failures *certs.Failures
}

// ServerHandshake implements credentials.TransportCredentials.
func (m metered) ServerHandshake(raw net.Conn) (net.Conn, credentials.AuthInfo, error) {
	conn, info, err := m.TransportCredentials.ServerHandshake(raw)
	if err != nil {
		m.failures.Add(raw.RemoteAddr().String(), err.Error())
		return nil, nil, err
	}
	written := &pinged{Conn: &greeted{Conn: conn, failures: m.failures}}
	read := newMeter(written, m.room, m.refused)
	read.answered = written.answered
	return read, info, nil
}

// Clone implements credentials.TransportCredentials.
func (m metered) Clone() credentials.TransportCredentials {
	return metered{m.TransportCredentials.Clone(), m.room, m.refused, m.failures}
}

// meteredConn parses the frames that a client sends, and charges incomplete messages to a budget. Only one goroutine
// may call Read, but any goroutine may call Close.
type meter struct {
	net.Conn
	room     *fairsem.Budget
	refused  func()
	answered func() // Called for each ping ACK. It may be nil.
	party    netip.Addr
	ctx      context.Context // Canceled by Close.
	cancel   context.CancelFunc

	// These fields belong to the goroutine that calls Read.
	skip     int // Number of upcoming bytes that are neither a frame header nor message data.
	head     []byte
	frame    dataFrame
	messages map[uint32]*message // Incomplete messages by stream ID.
	err      error

	mu     sync.Mutex
	taken  int64 // Bytes that this connection has taken from the budget.
	closed bool
}

// dataFrame describes the DATA frame whose payload is being read.
type dataFrame struct {
	left   int // Payload bytes that have not been read yet.
	stream uint32
	flags  byte
	padded bool // True until the first byte, which holds the padding length, has been read.
	pad    int
}

// partialMessage describes a gRPC message that has not arrived completely.
type message struct {
	head  []byte
	left  int   // Bytes still to come. Valid only once the header is complete.
	taken int64 // Bytes that this message has taken from the budget.
}

func newMeter(conn net.Conn, room *fairsem.Budget, refused func()) *meter {
	m := &meter{
		Conn: conn, room: room, refused: refused, party: fleet.PartyOf(conn.RemoteAddr().String()), skip: len(preface), messages: make(map[uint32]*message),
	}
	m.ctx, m.cancel = context.WithCancel(context.Background())
	return m
}

// Read implements net.Conn. It returns data only after charging it to the budget.
func (m *meter) Read(p []byte) (int, error) {
	if m.err != nil {
		return 0, m.err
	}
	n, err := m.Conn.Read(p)
	if m.err = m.follow(p[:n]); m.err != nil {
		return 0, m.err
	}
	return n, err
}

// Close implements net.Conn.
func (m *meter) Close() error {
	m.cancel()
	m.mu.Lock()
	m.closed = true
	if m.taken > 0 {
		m.room.Give(m.party, m.taken)
		m.taken = 0
	}
	m.mu.Unlock()
	return m.Conn.Close()
}

// reserve takes n bytes from the budget, and waits for them if necessary.
func (m *meter) take(n int) error {
	if err := m.room.Take(m.ctx, m.party, int64(n)); err != nil {
		if m.ctx.Err() == nil {
			m.refused()
		}
		return fmt.Errorf("read requests: %w", err)
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.closed {
		m.room.Give(m.party, int64(n))
		return net.ErrClosed
	}
	m.taken += int64(n)
	return nil
}

func (m *meter) give(n int64) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if n > 0 && !m.closed {
		m.room.Give(m.party, n)
		m.taken -= n
	}
}

// parseFrames advances the frame parser over b.
func (m *meter) follow(b []byte) error {
	for len(b) > 0 {
		switch {
		case m.skip > 0:
			n := min(m.skip, len(b))
			m.skip, b = m.skip-n, b[n:]
		case m.frame.left > 0:
			n, err := m.payload(b)
			if err != nil {
				return err
			}
			b = b[n:]
		default:
			n := min(frameHead-len(m.head), len(b))
			m.head, b = append(m.head, b[:n]...), b[n:]
			if len(m.head) == frameHead {
				m.begin()
			}
		}
	}
	return nil
}

// beginFrame handles a complete frame header.
func (m *meter) begin() {
	h := m.head
	m.head = h[:0]
	length := frameLength(h)
	stream := binary.BigEndian.Uint32(h[5:]) &^ (1 << 31)
	switch h[3] {
	case frameData:
		m.frame = dataFrame{left: length, flags: h[4], stream: stream, padded: h[4]&flagPadded != 0}
		if length == 0 {
			m.end()
		}
	case frameReset:
		m.forget(stream)
		m.skip = length
	case framePing:
		if m.skip = length; h[4]&flagAck != 0 && m.answered != nil {
			m.answered()
		}
	default:
		m.skip = length
	}
}

func frameLength(head []byte) int { return int(head[0])<<16 | int(head[1])<<8 | int(head[2]) }

// parsePayload consumes part of a DATA frame's payload, and returns the number of bytes consumed.
func (m *meter) payload(b []byte) (int, error) {
	f := &m.frame
	if f.padded {
		f.padded, f.pad = false, int(b[0])
		if f.left--; f.left == 0 {
			m.end()
		}
		return 1, nil
	}
	n := min(f.left-min(f.pad, f.left), len(b))
	if n == 0 { // Only padding remains.
		m.skip, f.left = f.left, 0
		m.end()
		return 0, nil
	}
	if err := m.data(f.stream, b[:n]); err != nil {
		return 0, err
	}
	if f.left -= n; f.left == 0 {
		m.end()
	}
	return n, nil
}

// endFrame handles the end of a DATA frame.
func (m *meter) end() {
	if m.frame.flags&flagEnd != 0 {
		m.forget(m.frame.stream)
	}
	m.frame.left = 0
}

// parseMessages advances the gRPC message parser of one stream over b.
func (m *meter) data(stream uint32, b []byte) error {
	msg := m.messages[stream]
	for len(b) > 0 {
		if msg == nil {
			msg = &message{}
		}
		if len(msg.head) < messageHead {
			n := min(messageHead-len(msg.head), len(b))
			msg.head, b = append(msg.head, b[:n]...), b[n:]
			if len(msg.head) < messageHead {
				break
			}
			msg.left = int(binary.BigEndian.Uint32(msg.head[1:]))
		}
		n := min(msg.left, len(b))
		msg.left, b = msg.left-n, b[n:]
		if msg.left == 0 {
			m.complete(stream, msg)
			msg = nil
			continue
		}
		if err := m.take(n); err != nil {
			return err
		}
		msg.taken += int64(n)
	}
	if msg != nil {
		if len(m.messages) >= maxIncomplete && m.messages[stream] == nil {
			return errIncomplete
		}
		m.messages[stream] = msg
	}
	return nil
}

func (m *meter) complete(stream uint32, msg *message) {
	m.give(msg.taken)
	delete(m.messages, stream)
}

func (m *meter) forget(stream uint32) {
	if msg := m.messages[stream]; msg != nil {
		m.complete(stream, msg)
	}
}
