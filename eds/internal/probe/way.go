package probe

import (
	"context"
	"errors"
	"io"
	"net/netip"
	"slices"
	"time"

	"github.com/google/uuid"

	"github.com/rollcall-fleet/rollcall/fleet"
)

// ErrNoStream is returned by [Options.Stream] for a member that does not accept streams.
var ErrNoStream = errors.New("member does not accept streams")

// Stream is a connection to a member's process, such as a wrapper, which reports the health of its endpoint. Read
// returns one unsolicited report, and then one for each call to Ask. Ask must apply its own timeout.
type Stream interface {
	Ask() error
	Read() (healthy bool, err error)
	Close() error
}

// checkMode is the way in which an endpoint is checked.
type way int

const (
	standing way = iota // HTTP on a persistent connection, for a process that uses rollcall's library.
	single              // HTTP on a new connection for each check.
	bare                // A TCP connection that is closed at once.
	streamed            // The member's process reports over a stream, and the endpoint itself is not contacted.
)

// mode returns how w currently checks its endpoint.
func (w *watcher) way() way {
	switch {
	case w.target.Kind == fleet.ProbeHTTP && !w.target.Foreign:
		return standing
	case w.target.Kind == fleet.ProbeHTTP:
		return single
	case w.target.Kind == fleet.ProbeNone && !w.alone:
		return streamed
	default:
		return bare
	}
}

// isPersistent reports whether the connection is kept from one check to the next.
func (y way) stays() bool { return y == standing || y == streamed }

func (w *watcher) interval() time.Duration {
	if w.target.Interval > 0 {
		return w.target.Interval
	}
	return w.loop.opts.Interval
}

func (w *watcher) timeout() time.Duration {
	if w.target.Timeout > 0 {
		return w.target.Timeout
	}
	return w.loop.opts.Timeout
}

// takesTurns reports whether others check the endpoint too, so that each must only check it in its turn.
func (w *watcher) shared() bool { return w.target.Turn.Shares > 1 && !w.way().stays() }

// isSuspect reports whether the last check leaves the endpoint's health in doubt. Every server then checks it in each
// interval, instead of taking turns.
func (w *watcher) doubted() bool {
	return w.judge.verdict != Good || w.judge.bad > 0 || w.judge.late
}

// tickAfter returns the time of the tick after the one that is due now.
func (w *watcher) after(now time.Time) time.Time {
	if w.shared() && !w.doubted() {
		return w.turn(now)
	}
	missed := now.Sub(w.tick) / w.pause()
	return w.tick.Add((missed + 1) * w.pause())
}

// isNewlyOrphaned reports whether the registrar of a third-party application has just exited. The application may exit
// a moment later, so it is checked again after 10 ms, and then at doubling intervals.
func (w *watcher) forsaken() bool { return w.target.Foreign && time.Since(w.orphaned) < w.interval() }

// nextTurn returns this server's next turn to check the endpoint.
func (w *watcher) turn(now time.Time) time.Time {
	if w.forsaken() {
		return now.Add(w.pause())
	}
	return w.target.Turn.Next(now, w.target.Addr, w.interval(), w.took)
}

// streamRetryChecks is the number of TCP checks after which the stream is tried again.
const tryStream = 5

// continueWithoutWrapper switches to TCP checks, because the member's process has exited while the endpoint still
// accepts connections. An endpoint that had already been found faulty stays out of service, in which case it returns
// false.
func (w *watcher) left() bool {
	switch w.judge.verdict {
	case Good, Unknown, Silent, Contradicted:
	default:
		return false
	}
	now := time.Now()
	w.alone, w.aloneFor, w.aloneAt = true, 0, now
	w.answer(true, uuid.Nil)
	if soon := now.Add(w.pause()); soon.Before(w.tick) {
		w.tick = soon
	}
	return true
}

// An application that has lost its wrapper is checked again after minOrphanInterval, and later at intervals of the
// elapsed time divided by orphanIntervalDivisor. Workers that outlive the application's main process, as gunicorn's do,
// keep the port open for a moment.
const (
	aloneLeast = 10 * time.Millisecond
	alonePart  = 20
)

// onPortTimeout handles an endpoint whose own port timed out after its member refused the stream. That only counts as a
// timeout, because the port of an application with a full backlog does the same. By now the member has had time to
// answer the challenge. If it did, the refusal came from the network and not from the member.
func (w *watcher) unanswered(q *inquiry) {
	w.endInquiry()
	w.tried = true
	if !w.judge.gone {
		w.lateAt = time.Now()
	}
	said := noAnswer
	if q.heard.challenge == answers {
		said = vouched
	}
	if w.judge.timeout(w.loop.crowd.share(w.place)) {
		w.judge.pinged(said)
	}
}

// connectDelays are the delays before each attempt to connect to a port that is expected to refuse. A dying process
// closes its ports one after another, and its children's ports later still.
var touches = []time.Duration{0, 4 * time.Millisecond, 8 * time.Millisecond}

// checkServingPort reports how a port responds to connections that are closed at once.
func (w *watcher) touch(ctx context.Context, port netip.AddrPort) word {
	for i, pause := range touches {
		select {
		case <-time.After(pause):
		case <-ctx.Done():
			return noAnswer
		}
		conn, err := w.loop.opts.Dial(ctx, "tcp", port.String())
		if err == nil {
			_ = conn.Close()
			continue
		}
		switch dialFailure(err) {
		case refused:
			return refusal(i > 0)
		case helpless:
			return unasked
		case unreachable:
			return noAnswer
		}
	}
	return answers
}

// acceptsConnections reports whether the endpoint accepts connections within half of the probe timeout.
func (w *watcher) accepts(ctx context.Context) bool {
	ctx, cancel := context.WithTimeout(ctx, w.loop.opts.Timeout/2)
	defer cancel()
	return w.touch(ctx, w.target.Addr) == answers
}

// onStream starts to read from a newly opened stream.
func (w *watcher) onStream(l *line, s Stream) {
	l.stream, l.giveUp = s, nil
	w.roundTrip = time.Since(l.opened)
	w.alone, w.unable = false, 0
	w.loop.wg.Go(func() {
		for {
			healthy, err := s.Read()
			if err != nil {
				w.loop.send(event{watcher: w, line: l, kind: broke})
				return
			}
			if !w.loop.send(event{watcher: w, line: l, kind: answered, good: healthy, id: w.target.ID}) {
				return
			}
		}
	})
}

// askStream requests a report in the background, so that a member that does not read its stream cannot delay the other
// probes.
func (w *watcher) askStream(l *line) {
	l.asked = true
	s := l.stream // Copy the field, because only the loop may access it.
	w.loop.wg.Go(func() {
		if s.Ask() != nil {
			w.loop.send(event{watcher: w, line: l, kind: broke})
		}
	})
}

// dialStream opens a stream to the member.
func (l *loop) dialStream(ctx context.Context, w *watcher, n *line) {
	s, err := l.opts.Stream(ctx, *w.target)
	switch {
	case errors.Is(err, ErrNoStream) && w.knockUDP(ctx, w.target.Gossip) == refuses:
		l.send(event{watcher: w, line: n, kind: refused}) // The process exited before this server could ask it.
	case errors.Is(err, ErrNoStream):
		l.send(event{watcher: w, line: n, kind: unable})
	case errors.Is(err, io.EOF), errors.Is(err, io.ErrUnexpectedEOF):
		l.send(event{watcher: w, line: n, kind: broke}) // The connection was accepted by a process that is exiting.
	case err != nil:
		l.send(event{watcher: w, line: n, kind: dialFailure(err)})
	case !l.send(event{watcher: w, line: n, kind: connected, stream: s}):
		_ = s.Close()
	}
}

// onNoStream handles a member that does not accept streams. Its endpoint's health is left to what the member announces,
// and the stream is retried with exponential backoff.
func (w *watcher) onUnable(l *line) {
	w.drop(l)
	w.endWait()
	w.unable = min(max(2*w.unable, w.interval()), unableMost)
	w.tick = time.Now().Add(w.unable)
}

// maxStreamBackoff limits the delay between attempts to open a stream to a member that does not accept them, such as
// one of an older version.
const unableMost = 30 * time.Second

// dropTCPChecks closes all connections of modeTCPConnect, including those that are still dialing.
func (w *watcher) dropBare() {
	for _, l := range slices.Clone(w.lines) {
		if l.way == bare {
			w.drop(l)
		}
	}
}
