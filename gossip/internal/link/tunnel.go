package link

import (
	"encoding/binary"
	"net"
	"sync"
	"time"

	"github.com/google/uuid"
)

// TunnelPreamble identifies a tunnel, which is a connection that a member opens to an EDS server. Both sides send it.
// The member sends it first, followed by its ID. The server then starts the handshake in handshake.go, with a hello
// that begins with TunnelPreamble instead of Preamble.
const TunnelPreamble = "ROLLCALL\x02"

const maxFramesPerWrite = 32

// Tunnel adapts a Conn to net.Conn, so that it carries a byte stream instead of frames. Writes have a fixed timeout and
// ignore deadlines.
type Tunnel struct {
	*Conn

	readMu sync.Mutex // Guards unread.
	unread []byte     // The rest of the last frame.
}

var _ net.Conn = (*Tunnel)(nil)

// DialTunnel is like Dial, but for a tunnel. The EDS server calls it even though the member opened the connection,
// because Dial and Accept are the two roles in the handshake, and only the dialing role can prove that it is an EDS
// server.
func (i Identity) DialTunnel(conn net.Conn, member uuid.UUID) (*Tunnel, error) {
	c, err := i.dial(conn, member, TunnelPreamble)
	return &Tunnel{Conn: c}, err
}

// AcceptTunnel is like Accept, but for a tunnel. The member calls it on the connection that it opened, to verify the
// EDS server.
func (i Identity) AcceptTunnel(conn net.Conn, isKnownServer func(server uuid.UUID) bool) (*Tunnel, error) {
	c, err := i.accept(conn, isKnownServer, TunnelPreamble)
	return &Tunnel{Conn: c}, err
}

// Read implements net.Conn.
func (t *Tunnel) Read(b []byte) (int, error) {
	t.readMu.Lock()
	defer t.readMu.Unlock()
	for len(t.unread) == 0 {
		frame, err := t.Conn.Read()
		if err != nil {
			return 0, err
		}
		t.unread = frame
	}
	n := copy(b, t.unread)
	t.unread = t.unread[n:]
	return n, nil
}

// Write implements net.Conn.
func (t *Tunnel) Write(b []byte) (written int, err error) {
	c := t.Conn
	c.mu.Lock()
	defer c.mu.Unlock()
	for written < len(b) {
		part := b[written:min(len(b), written+maxFramesPerWrite*maxFrameBody)]
		frames := make([]byte, 0, len(part)+(len(part)/maxFrameBody+1)*(lengthSize+gcmOverhead))
		for rest := part; len(rest) > 0; {
			n := min(len(rest), maxFrameBody)
			frames = c.seal(frames, rest[:n])
			rest = rest[n:]
		}
		if err := c.send(frames); err != nil {
			return written, err
		}
		written += len(part)
	}
	return written, nil
}

// seal encrypts body and appends it to b as one frame. The caller must hold mu.
func (c *Conn) seal(b, body []byte) []byte {
	start := len(b)
	b = binary.BigEndian.AppendUint16(b, uint16(len(body)+gcmOverhead))
	return c.out.aead.Seal(b, c.out.nextNonce(), body, b[start:])
}

// LocalAddr implements net.Conn.
func (t *Tunnel) LocalAddr() net.Addr { return t.conn.LocalAddr() }

// RemoteAddr implements net.Conn.
func (t *Tunnel) RemoteAddr() net.Addr { return t.conn.RemoteAddr() }

// SetDeadline implements net.Conn. It affects only reads.
func (t *Tunnel) SetDeadline(at time.Time) error { return t.SetReadDeadline(at) }

// SetReadDeadline implements net.Conn.
func (t *Tunnel) SetReadDeadline(at time.Time) error { return t.conn.SetReadDeadline(at) }

// SetWriteDeadline implements net.Conn but does nothing, because a partially written frame would corrupt the stream.
func (t *Tunnel) SetWriteDeadline(time.Time) error { return nil }
