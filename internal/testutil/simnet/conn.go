package simnet

import (
	"io"
	"net"
	"net/netip"
	"os"
	"syscall"
	"time"

	"github.com/rollcall-fleet/rollcall/internal/util/backoff"
)

const (
	minRetransmitDelay = 200 * time.Millisecond
	// MaxRetransmitDelay is much shorter than Linux's two minutes. It tells a test how long after the end of a partition
	// old data can still arrive.
	MaxRetransmitDelay = 3200 * time.Millisecond
	retransmitLimit    = 15 * time.Minute // A connection fails after this long without an ACK.
	keepAliveIdle      = 15 * time.Second // Go's default delay before the first keepalive probe.
)

// Conn is one end of a TCP connection. Writes never block.
type Conn struct {
	net           *Net
	process       *Process
	peer          *Conn
	local, remote netip.AddrPort

	isClosed                    bool // The process has closed its socket. The kernel still sends the remaining data.
	isReset                     bool // The kernel has forgotten the connection.
	readDeadline, writeDeadline time.Time

	received []byte
	readErr  error         // What Read returns once received is empty.
	readable chan struct{} // Wakes Read after any change.

	unsent          []byte
	isSending       bool          // A call of transmit is scheduled.
	isAwaitingACK   bool          // The peer has received data, but its ACK was lost.
	stalledSince    time.Time     // When the oldest unacknowledged packet was first sent. Zero if there is none.
	retransmitDelay time.Duration // Zero unless the connection is stalled.
}

func newConn(p *Process, local, remote netip.AddrPort) *Conn {
	c := &Conn{net: p.machine.net, process: p, local: local, remote: remote, readable: make(chan struct{}, 1)}
	p.conns[c] = true
	return c
}

func (c *Conn) wakeReader() {
	select {
	case c.readable <- struct{}{}:
	default:
	}
}

// Read implements net.Conn.
func (c *Conn) Read(b []byte) (int, error) {
	for {
		n, deadline, err := c.tryRead(b)
		if n > 0 || err != nil || len(b) == 0 {
			return n, err
		}
		if deadline.IsZero() {
			<-c.readable
			continue
		}
		timer := time.NewTimer(time.Until(deadline))
		select {
		case <-c.readable:
		case <-timer.C:
		}
		timer.Stop()
	}
}

func (c *Conn) tryRead(b []byte) (n int, deadline time.Time, err error) {
	c.net.mu.Lock()
	defer c.net.mu.Unlock()
	switch {
	case c.isClosed:
		c.wakeReader() // Another goroutine may be reading too.
		return 0, deadline, opError("read", net.ErrClosed)
	case hasPassed(c.readDeadline):
		return 0, deadline, opError("read", os.ErrDeadlineExceeded)
	case len(c.received) > 0:
		n = copy(b, c.received)
		c.received = c.received[n:]
		return n, deadline, nil
	default:
		return 0, c.readDeadline, c.readErr
	}
}

func hasPassed(deadline time.Time) bool { return !deadline.IsZero() && !time.Now().Before(deadline) }

// Write implements net.Conn.
func (c *Conn) Write(b []byte) (int, error) {
	c.net.mu.Lock()
	defer c.net.mu.Unlock()
	switch {
	case c.isClosed:
		return 0, opError("write", net.ErrClosed)
	case c.isReset:
		return 0, opError("write", syscall.EPIPE)
	case hasPassed(c.writeDeadline):
		return 0, opError("write", os.ErrDeadlineExceeded)
	}
	c.unsent = append(c.unsent, b...)
	c.send()
	return len(b), nil
}

// Probe sends a packet without data, as a keepalive does.
func (c *Conn) Probe() {
	c.net.mu.Lock()
	defer c.net.mu.Unlock()
	if !c.isClosed {
		c.send()
	}
}

// StalledFor returns how long the oldest packet has been waiting for its ACK, or 0.
func (c *Conn) StalledFor() time.Duration {
	c.net.mu.Lock()
	defer c.net.mu.Unlock()
	if c.stalledSince.IsZero() {
		return 0
	}
	return time.Since(c.stalledSince)
}

func (c *Conn) send() {
	if !c.isSending && !c.isReset {
		c.isSending = true
		time.AfterFunc(c.net.latency(c.process.machine, c.peer.process.machine), c.transmit)
	}
}

// transmit runs when a packet is due at the peer. One packet carries everything that is unsent.
//
//	The packet is lost                         It is repeated.
//	An earlier ACK is still missing            It is repeated, because the congestion window is closed.
//	The peer has no socket for it              The connection is reset, once the answer gets through.
//	Otherwise                                  It is delivered, and repeated if the ACK is lost.
func (c *Conn) transmit() {
	c.net.mu.Lock()
	defer c.net.mu.Unlock()
	c.isSending = false
	if c.isReset {
		return
	}
	here, there := c.process.machine, c.peer.process.machine
	arrives := c.net.delivers(here, there)
	isAnswered := arrives && c.net.delivers(there, here)
	isUnwanted := c.peer.isReset || (c.peer.isClosed && len(c.unsent) > 0)
	switch {
	case !arrives, c.isAwaitingACK && !isAnswered:
	case isUnwanted && isAnswered:
		c.reset(syscall.ECONNRESET)
	case !isUnwanted:
		c.deliver()
		c.isAwaitingACK = !isAnswered
	}
	if isAnswered {
		c.stalledSince = time.Time{}
		c.retransmitDelay = 0
		return
	}
	c.scheduleRetransmit()
}

func (c *Conn) deliver() {
	c.peer.received = append(c.peer.received, c.unsent...)
	c.unsent = c.unsent[:0]
	if c.isClosed {
		c.peer.readErr = io.EOF
	}
	c.peer.wakeReader()
}

func (c *Conn) scheduleRetransmit() {
	if c.stalledSince.IsZero() {
		c.stalledSince = time.Now()
	}
	if time.Since(c.stalledSince) > retransmitLimit {
		c.reset(syscall.ETIMEDOUT)
		return
	}
	c.retransmitDelay = backoff.Next(c.retransmitDelay, minRetransmitDelay, MaxRetransmitDelay)
	c.isSending = true
	time.AfterFunc(c.retransmitDelay, c.transmit)
}

func (c *Conn) reset(cause error) {
	c.isReset = true
	if c.readErr == nil {
		c.readErr = opError("read", cause)
	}
	c.wakeReader()
}

// Close implements net.Conn.
func (c *Conn) Close() error {
	c.net.mu.Lock()
	defer c.net.mu.Unlock()
	c.close()
	return nil
}

func (c *Conn) close() {
	if c.isClosed {
		return
	}
	c.isClosed = true
	delete(c.process.conns, c)
	c.send()
	c.wakeReader()
}

// LocalAddr implements net.Conn.
func (c *Conn) LocalAddr() net.Addr { return net.TCPAddrFromAddrPort(c.local) }

// RemoteAddr implements net.Conn.
func (c *Conn) RemoteAddr() net.Addr { return net.TCPAddrFromAddrPort(c.remote) }

// SetDeadline implements net.Conn.
func (c *Conn) SetDeadline(t time.Time) error {
	_ = c.SetWriteDeadline(t) // It never fails.
	return c.SetReadDeadline(t)
}

// SetReadDeadline implements net.Conn.
func (c *Conn) SetReadDeadline(t time.Time) error {
	c.net.mu.Lock()
	defer c.net.mu.Unlock()
	c.readDeadline = t
	c.wakeReader()
	return nil
}

// SetWriteDeadline implements net.Conn.
func (c *Conn) SetWriteDeadline(t time.Time) error {
	c.net.mu.Lock()
	defer c.net.mu.Unlock()
	c.writeDeadline = t
	return nil
}
