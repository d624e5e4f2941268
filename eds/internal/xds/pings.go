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
	pingThreshold      = 200 << 10 // Bytes within one second that trigger pings. An idle Envoy processes this much in 40 ms.
	pingInterval       = 400 * time.Millisecond
	maxUnansweredPings = 50
)

// HTTP/2 frame types and flags, from RFC 9113, sections 6.2, 6.7 and 6.10.
const (
	frameHeaders      = 0x1
	framePing         = 0x6
	frameContinuation = 0x9
	flagAck           = 0x1
	flagEndHeaders    = 0x4
	pingFrame         = "\x00\x00\x08\x06\x00\x00\x00\x00\x00rollcall"
)

// pingingConn inserts these pings between the frames that gRPC writes, because gRPC has no API for sending a ping.
type pingingConn struct {
	net.Conn
	unanswered atomic.Int32
	closed     atomic.Bool

	mu            sync.Mutex // Held during writes.
	header        []byte     // The part of the current frame's header that has been written so far.
	remaining     int        // Payload bytes of the current frame that have not been written yet.
	inHeaderBlock bool       // True inside a header block, which no other frame may interrupt.
	windowStart   time.Time
	written       int  // Bytes written since windowStart.
	pingDue       bool // True if pingThreshold was reached since the last ping.
	scheduled     bool // True while a call to pingIfNeeded is scheduled.
}

// Write implements net.Conn.
func (p *pingingConn) Write(b []byte) (int, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	n, err := p.Conn.Write(b)
	p.trackFrames(b[:n])
	if now := time.Now(); now.Sub(p.windowStart) > time.Second {
		p.windowStart = now
		p.written = 0
	}
	if p.written += n; p.written < pingThreshold {
		return n, err
	}
	p.pingDue = true
	p.written = 0
	if !p.scheduled {
		p.scheduled = true
		time.AfterFunc(pingInterval, p.pingIfNeeded)
	}
	return n, err
}

// trackFrames keeps track of the frame boundaries in the written bytes.
func (p *pingingConn) trackFrames(b []byte) {
	for len(b) > 0 {
		if p.remaining > 0 {
			n := min(p.remaining, len(b))
			p.remaining = p.remaining - n
			b = b[n:]
			continue
		}
		n := min(frameHeaderSize-len(p.header), len(b))
		p.header = append(p.header, b[:n]...)
		b = b[n:]
		if h := p.header; len(h) == frameHeaderSize {
			p.header, p.remaining = h[:0], frameLength(h)
			p.inHeaderBlock = (h[3] == frameHeaders || h[3] == frameContinuation) && h[4]&flagEndHeaders == 0
		}
	}
}

// pingIfNeeded sends a ping and reschedules itself for as long as the client may be busy. If the write blocks, closing
// the connection unblocks it.
func (p *pingingConn) pingIfNeeded() {
	p.mu.Lock()
	defer p.mu.Unlock()
	unanswered := p.unanswered.Load()
	isIdle := unanswered == 0 && !p.pingDue
	if p.closed.Load() || unanswered >= maxUnansweredPings || isIdle {
		p.scheduled = false
		return
	}
	if p.remaining == 0 && len(p.header) == 0 && !p.inHeaderBlock {
		p.pingDue = false
		p.unanswered.Add(1)
		_, _ = p.Conn.Write([]byte(pingFrame)) // gRPC sees the error on its next read or write.
	}
	time.AfterFunc(pingInterval, p.pingIfNeeded)
}

// Close implements net.Conn.
func (p *pingingConn) Close() error {
	p.closed.Store(true)
	return p.Conn.Close()
}

// onPingAck records a ping ACK, which may be for one of gRPC's own pings. Only one goroutine may call it.
func (p *pingingConn) onPingAck() {
	if p.unanswered.Load() > 0 {
		p.unanswered.Add(-1)
	}
}
