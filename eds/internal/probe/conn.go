package probe

import (
	"context"
	"errors"
	"io"
	"net"
	"syscall"
	"time"

	"github.com/google/uuid"

	"github.com/rollcall-fleet/rollcall/internal/healthcheck"
)

const (
	dialTimeout  = 5 * time.Second // A silent endpoint gets its verdict long before this.
	writeTimeout = 100 * time.Millisecond
)

// probeConn is one connection to an endpoint, which is either established or still being dialed. It belongs to the
// endpoint's watcher. Background goroutines dial and read it, and report what happens as events to the prober's event
// loop, which alone modifies the probeConn.
type probeConn struct {
	opened      time.Time
	cancelDial  context.CancelFunc // Cancels the dial. Nil once the connection is established.
	conn        requestWriter      // Nil until the connection is established.
	stream      Stream             // Used instead of conn in modeMemberStream.
	mode        checkMode
	pending     bool   // A request is waiting for its response.
	partial     *event // The start of a response whose body is still being read.
	isHeartbeat bool   // The last request was a heartbeat, which only tests whether the process is running.
	wasIdle     bool   // The connection has been idle, so the server may be closing it right now.
}

// requestWriter is the sending side of an HTTP connection. Writes do not block in practice, because a request fits into
// the kernel's empty send buffer.
type requestWriter interface{ io.WriteCloser }

// deadlineConn is a requestWriter on an ordinary net.Conn. It sets a deadline for each write.
type deadlineConn struct{ net.Conn }

// Write implements [requestWriter].
func (c deadlineConn) Write(b []byte) (int, error) {
	if err := c.SetWriteDeadline(time.Now().Add(writeTimeout)); err != nil {
		return 0, err
	}
	return c.Conn.Write(b)
}

// dial starts to connect to w's endpoint in the background. The result arrives as an event.
func (l *loop) dial(w *watcher, mode checkMode) *probeConn {
	ctx, cancel := context.WithTimeout(l.ctx, dialTimeout)
	pc := &probeConn{opened: time.Now(), cancelDial: cancel, mode: mode}
	dial := l.opts.Dial
	// An HTTP check that passes has shown that the port is not MySQL's, and its connection must suit the poller.
	mayBeMySQL := mode == modeTCPConnect || (mode == modeHTTPOneShot && w.detector.verdict != Good)
	if mayBeMySQL {
		dial = w.hangs.MySQL.Protect(dial)
	}
	l.wg.Go(func() {
		defer cancel()
		if mode == modeMemberStream {
			l.dialStream(ctx, w, pc)
			return
		}
		conn, err := dial(ctx, "tcp", w.target.checkAddr().String())
		if err == nil && mode == modeTCPConnect {
			// A hung process is left to time out, as it does with any other kind of check.
			if w.hangs.Check(ctx, conn) == nil {
				l.send(event{watcher: w, source: pc, kind: eventConnected})
			} else {
				l.send(event{watcher: w, source: pc, kind: eventUnreachable})
			}
			return
		}
		if err == nil && w.target.TLS {
			if conn, err = healthcheck.StartTLS(ctx, conn); err != nil && ctx.Err() == nil {
				l.send(event{watcher: w, source: pc, kind: eventBroken}) // The port is open, but does not speak TLS.
				return
			}
		}
		if err != nil {
			l.send(event{watcher: w, source: pc, kind: classifyDialError(err)})
		} else if !l.send(event{
			watcher: w,
			source:  pc,
			kind:    eventConnected,
			conn:    conn,
		}) {
			conn.Close()
		}
	})
	return pc
}

// classifyDialError returns the kind of event for a failed dial.
func classifyDialError(err error) eventKind {
	switch {
	case errors.Is(err, syscall.ECONNREFUSED):
		return eventRefused
	case errors.Is(err, syscall.ECONNRESET):
		return eventBroken // The connection was accepted, but the port closed before the dial returned.
	}
	for _, localErr := range []error{
		syscall.EMFILE, syscall.ENFILE, syscall.ENOBUFS, syscall.ENOMEM, syscall.EADDRNOTAVAIL,
	} {
		if errors.Is(err, localErr) {
			return eventLocalError
		}
	}
	return eventUnreachable
}

// startReading reads from an established connection in the background until it breaks, so that a break is noticed at
// once.
func (l *loop) startReading(w *watcher, pc *probeConn, conn net.Conn) {
	yield := func(good bool, id uuid.UUID, complete bool) bool {
		e := event{
			watcher: w,
			source:  pc,
			kind:    eventResponse,
			good:    good,
			id:      id,
		}
		if !complete {
			e.kind = eventResponseStarted
		}
		return l.send(e)
	}
	end := func(err error) {
		e := event{watcher: w, source: pc, kind: eventBroken}
		if errors.Is(err, io.EOF) {
			e.kind = eventClosed
		}
		l.send(e)
	}
	if c := l.addToPoller(conn, yield, end); c != nil {
		pc.conn = c
		return
	}
	l.wg.Go(func() { // Use a new goroutine, because it lives long and needs less stack than the one that dialed.
		end(readResponses(conn, yield))
	})
}

// writeRequest sends an HTTP request on an established connection.
func (pc *probeConn) writeRequest(request []byte) error {
	pc.pending = true
	_, err := pc.conn.Write(request)
	return err
}

func (pc *probeConn) close() {
	switch {
	case pc.stream != nil:
		_ = pc.stream.Close()
	case pc.conn != nil:
		_ = pc.conn.Close()
	default:
		pc.cancelDial()
	}
}

// isOpen reports whether the connection is established.
func (pc *probeConn) isOpen() bool { return pc.conn != nil || pc.stream != nil }
