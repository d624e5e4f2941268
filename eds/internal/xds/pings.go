package xds

import (
	"net"
	"sync"
	"sync/atomic"
	"time"
)

// This file works around a keepalive problem in Envoy (seen with 1.40.0). Envoy measures the timeout of a keepalive
// ping from the start of the event loop iteration that sends the ping. If it processed a large response in the same
// iteration, which can take seconds on a busy machine, the timeout expires immediately and Envoy closes the connection.
// Any frame that arrives before the next iteration extends the timeout (ConnectionImpl::onBeforeFrameReceived).
//
// After sending a client a lot of data, the server therefore pings it until it has answered. A hung server sends no
// pings, so Envoy still detects it.
const (
	much      = 200 << 10 // Bytes within one second that trigger pings. An idle Envoy processes this much in 40 ms.
	pingEvery = 400 * time.Millisecond
	maxPings  = 50
)

// HTTP/2 frame types and flags, from RFC 9113, sections 6.2, 6.7 and 6.10.
const (
	frameHeaders      = 0x1
	framePing         = 0x6
	frameContinuation = 0x9
	flagAck           = 0x1
	flagEndHeaders    = 0x4
	ping              = "\x00\x00\x08\x06\x00\x00\x00\x00\x00rollcall"
)

// pingingConn inserts these pings between the frames that gRPC writes, because gRPC has no API for sending a ping.
type pinged struct {
	net.Conn
	unanswered atomic.Int32
	closed     atomic.Bool

	mu      sync.Mutex // Held during writes.
	head    []byte     // The part of the current frame's header that has been written so far.
	left    int        // Payload bytes of the current frame that have not been written yet.
	headers bool       // True inside a header block, which no other frame may interrupt.
	since   time.Time
	written int  // Bytes written since windowStart.
	due     bool // True if pingThreshold was reached since the last ping.
	watched bool // True while a call to pingIfNeeded is scheduled.
}

// Write implements net.Conn.
func (p *pinged) Write(b []byte) (int, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	n, err := p.Conn.Write(b)
	p.follow(b[:n])
	if now := time.Now(); now.Sub(p.since) > time.Second {
		p.since, p.written = now, 0
	}
	if p.written += n; p.written < much {
		return n, err
	}
	if p.due, p.written = true, 0; !p.watched {
		p.watched = true
		time.AfterFunc(pingEvery, p.look)
	}
	return n, err
}

// trackFrames keeps track of the frame boundaries in the written bytes.
func (p *pinged) follow(b []byte) {
	for len(b) > 0 {
		if p.left > 0 {
			n := min(p.left, len(b))
			p.left, b = p.left-n, b[n:]
			continue
		}
		n := min(frameHead-len(p.head), len(b))
		p.head, b = append(p.head, b[:n]...), b[n:]
		if h := p.head; len(h) == frameHead {
			p.head, p.left = h[:0], frameLength(h)
			p.headers = (h[3] == frameHeaders || h[3] == frameContinuation) && h[4]&flagEndHeaders == 0
		}
	}
}

// pingIfNeeded sends a ping and reschedules itself for as long as the client may be busy. If the write blocks, closing
// the connection unblocks it.
func (p *pinged) look() {
	p.mu.Lock()
	defer p.mu.Unlock()
	unanswered := p.unanswered.Load()
	if p.closed.Load() || unanswered >= maxPings || unanswered == 0 && !p.due {
		p.watched = false
		return
	}
	if p.left == 0 && len(p.head) == 0 && !p.headers {
		p.due = false
		p.unanswered.Add(1)
		_, _ = p.Conn.Write([]byte(ping)) // gRPC sees the error on its next read or write.
	}
	time.AfterFunc(pingEvery, p.look)
}

// Close implements net.Conn.
func (p *pinged) Close() error {
	p.closed.Store(true)
	return p.Conn.Close()
}

// onPingAck records a ping ACK, which may be for one of gRPC's own pings. Only one goroutine may call it.
func (p *pinged) answered() {
	if p.unanswered.Load() > 0 {
		p.unanswered.Add(-1)
	}
}
