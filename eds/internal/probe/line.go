package probe

import (
	"context"
	"errors"
	"io"
	"net"
	"syscall"
	"time"

	"github.com/google/uuid"
)

const (
	dialLimit  = 5 * time.Second // A silent endpoint gets its verdict long before this.
	writeLimit = 100 * time.Millisecond
)

// probeConn is one connection to an endpoint, which is either established or still being dialed.
type line struct {
	opened time.Time
	giveUp context.CancelFunc // Cancels the dial. Nil once the connection is established.
	conn   wire               // Nil until the connection is established.
	stream Stream             // Used instead of conn in modeMemberStream.
	way    way
	asked  bool   // A request is waiting for its response.
	begun  *event // The start of a response whose body is still being read.
	beat   bool   // The last request was a heartbeat.
	aged   bool   // The connection has been idle, so the server may be closing it right now.
}

// requestWriter is the sending side of an HTTP connection. Writes do not block in practice, because a request fits into
// the kernel's empty send buffer.
type wire interface{ io.WriteCloser }

// deadlineConn is a requestWriter on an ordinary net.Conn. It sets a deadline for each write.
type patient struct{ net.Conn }

// Write implements [requestWriter].
func (p patient) Write(b []byte) (int, error) {
	if err := p.SetWriteDeadline(time.Now().Add(writeLimit)); err != nil {
		return 0, err
	}
	return p.Conn.Write(b)
}

// dial starts to connect to w's endpoint in the background. The result arrives as an event.
func (l *loop) dial(w *watcher, y way) *line {
	ctx, cancel := context.WithTimeout(l.ctx, dialLimit)
	n := &line{opened: time.Now(), giveUp: cancel, way: y}
	l.wg.Go(func() {
		defer cancel()
		if y == streamed {
			l.dialStream(ctx, w, n)
			return
		}
		conn, err := l.opts.Dial(ctx, "tcp", w.target.asked().String())
		if err != nil {
			l.send(event{watcher: w, line: n, kind: dialFailure(err)})
		} else if !l.send(event{watcher: w, line: n, kind: connected, conn: conn}) {
			conn.Close()
		}
	})
	return n
}

// classifyDialError returns the kind of event for a failed dial.
func dialFailure(err error) eventKind {
	switch {
	case errors.Is(err, syscall.ECONNREFUSED):
		return refused
	case errors.Is(err, syscall.ECONNRESET):
		return broke // The connection was accepted, but the port closed before the dial returned.
	}
	for _, own := range []error{syscall.EMFILE, syscall.ENFILE, syscall.ENOBUFS, syscall.ENOMEM, syscall.EADDRNOTAVAIL} {
		if errors.Is(err, own) {
			return helpless
		}
	}
	return unreachable
}

// startReading reads from an established connection in the background until it breaks, so that a break is noticed at
// once.
func (l *loop) read(w *watcher, n *line, conn net.Conn) {
	yield := func(good bool, id uuid.UUID, whole bool) bool {
		e := event{watcher: w, line: n, kind: answered, good: good, id: id}
		if !whole {
			e.kind = begun
		}
		return l.send(e)
	}
	end := func(err error) {
		e := event{watcher: w, line: n, kind: broke}
		if errors.Is(err, io.EOF) {
			e.kind = closed
		}
		l.send(e)
	}
	if c := l.follow(conn, yield, end); c != nil {
		n.conn = c
		return
	}
	l.wg.Go(func() { // Use a new goroutine, because it lives long and needs less stack than the one that dialed.
		end(readAnswers(conn, yield))
	})
}

// writeRequest sends an HTTP request on an established connection.
func (n *line) ask(request []byte) error {
	n.asked = true
	_, err := n.conn.Write(request)
	return err
}

func (n *line) close() {
	switch {
	case n.stream != nil:
		_ = n.stream.Close()
	case n.conn != nil:
		_ = n.conn.Close()
	default:
		n.giveUp()
	}
}

// isOpen reports whether the connection is established.
func (n *line) stands() bool { return n.conn != nil || n.stream != nil }
