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
	"github.com/rollcall-fleet/rollcall/internal/healthcheck"
	"github.com/rollcall-fleet/rollcall/internal/util/backoff"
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

// checkMode is the way in which a watcher, which probes one endpoint, checks that endpoint's health. It depends on what
// serves the endpoint:
//   - A process that uses rollcall's library keeps a connection open, so its exit is noticed at once.
//   - A third-party application, which does not use the library, gets one-shot checks. The EDS servers take turns at
//     them, so that more servers do not cause more checks. The member that registers such an application is its
//     registrar.
//   - A wrapper is a member that checks the application itself, and reports the result over a stream. If the wrapper
//     exits while the application keeps running, the watcher falls back to TCP checks.
type checkMode int

const (
	modeHTTPKeepAlive checkMode = iota // HTTP on a persistent connection, for a process that uses rollcall's library.
	modeHTTPOneShot                    // HTTP on a new connection for each check.
	modeTCPConnect                     // A TCP connection without data. See healthcheck.HangDetector.
	modeMemberStream                   // The member's process reports over a stream, and the endpoint itself is not contacted.
)

// mode returns how w currently checks its endpoint.
func (w *watcher) mode() checkMode {
	switch {
	case w.target.Kind == fleet.ProbeHTTP && !w.target.ThirdParty:
		return modeHTTPKeepAlive
	case w.target.Kind == fleet.ProbeHTTP:
		return modeHTTPOneShot
	case w.target.Kind == fleet.ProbeNone && !w.wrapperGone:
		return modeMemberStream
	default:
		return modeTCPConnect
	}
}

// isPersistent reports whether the connection is kept from one check to the next.
func (mode checkMode) isPersistent() bool {
	return mode == modeHTTPKeepAlive || mode == modeMemberStream
}

func (w *watcher) interval() time.Duration {
	if w.target.Interval > 0 {
		return w.target.Interval
	}
	return w.loop.opts.Interval
}

// firstStreamTimeout is the shortest timeout for opening the first stream to a member. It allows for the offer over UDP,
// whose silence says nothing about the endpoint, and for the three round trips of a distant member's handshake.
const firstStreamTimeout = 1500 * time.Millisecond

func (w *watcher) timeout() time.Duration {
	if w.mode() == modeMemberStream && !w.probed {
		return max(w.target.Timeout, firstStreamTimeout)
	}
	if w.target.Timeout > 0 {
		return w.target.Timeout
	}
	return w.loop.opts.Timeout
}

// takesTurns reports whether others check the endpoint too, so that each must only check it in its turn.
func (w *watcher) takesTurns() bool { return w.target.Turn.Count > 1 && !w.mode().isPersistent() }

// isInDoubt reports whether the last check leaves the endpoint's health in doubt. Every server then checks it in each
// interval, instead of taking turns.
func (w *watcher) isInDoubt() bool {
	return w.detector.verdict != Good || w.detector.failures > 0 || w.detector.timedOut
}

// tickAfter returns the time of the tick after the one that is due now. A tick is a moment at which a health check or a
// heartbeat is sent.
func (w *watcher) tickAfter(now time.Time) time.Time {
	if w.takesTurns() && !w.isInDoubt() {
		return w.nextTurn(now)
	}
	missed := now.Sub(w.nextTick) / w.tickInterval()
	return w.nextTick.Add((missed + 1) * w.tickInterval())
}

// isNewlyOrphaned reports whether the registrar of a third-party application has just exited. The application may exit
// a moment later, so it is checked again after 10 ms, and then at doubling intervals.
func (w *watcher) isNewlyOrphaned() bool {
	return w.target.ThirdParty && time.Since(w.orphanedAt) < w.interval()
}

// nextTurn returns this server's next turn to check the endpoint.
func (w *watcher) nextTurn(now time.Time) time.Time {
	if w.isNewlyOrphaned() {
		return now.Add(w.tickInterval())
	}
	return w.target.Turn.Next(now, w.target.Addr, w.interval(), w.oneShotLatency)
}

// streamRetryChecks is the number of TCP checks after which the stream is tried again.
const streamRetryChecks = 5

// continueWithoutWrapper switches to TCP checks, because the member's process has exited while the endpoint still
// accepts connections. An endpoint that had already been found faulty stays out of service, in which case it returns
// false, because the port may now belong to another application.
func (w *watcher) continueWithoutWrapper() bool {
	switch w.detector.verdict {
	case Good, Unknown, Silent, Contradicted:
	default:
		return false
	}
	now := time.Now()
	w.wrapperGone, w.checksWithoutWrapper, w.wrapperGoneAt = true, 0, now
	w.recordResult(true, uuid.Nil) // The open port counts as a passed check, without a process ID.
	if soon := now.Add(w.tickInterval()); soon.Before(w.nextTick) {
		w.nextTick = soon
	}
	return true
}

// An application that has lost its wrapper is checked again after minOrphanInterval, and later at intervals of the
// elapsed time divided by orphanIntervalDivisor. Workers that outlive the application's main process, as gunicorn's do,
// keep the port open for a moment.
const (
	minOrphanInterval     = 10 * time.Millisecond
	orphanIntervalDivisor = 20
)

// onPortTimeout handles an endpoint whose own port timed out after its member refused the stream. q is the inquiry (see
// inquiry.go) that cross-checks that refusal. The result only counts as a timeout, because the port of an application
// with a full backlog does the same. By now the member has had time to answer the inquiry's challenge, a UDP message
// that only its process can answer. If it did, the refusal came from the network and not from the member.
func (w *watcher) onPortTimeout(q *inquiry) {
	w.cancelInquiry()
	w.probed = true
	if !w.detector.down {
		w.lastTimeoutAt = time.Now()
	}
	result := resultNoAnswer
	if q.results.challenge == resultAnswered {
		result = resultNetworkFault
	}
	if w.detector.onTimeout(w.slowShare()) {
		w.detector.onPingResult(result)
	}
}

// connectDelays are the delays before each attempt to connect to a port that is expected to refuse. A dying process
// closes its ports one after another, and its children's ports later still.
var connectDelays = []time.Duration{0, 4 * time.Millisecond, 8 * time.Millisecond}

// checkServingPort reports how a port responds to connections that are closed at once.
func (w *watcher) checkServingPort(ctx context.Context, port netip.AddrPort) witnessResult {
	for i, pause := range connectDelays {
		if backoff.Sleep(ctx, pause) != nil {
			return resultNoAnswer
		}
		err := healthcheck.Knock(ctx, w.loop.opts.Dial, port.String())
		if err == nil {
			continue
		}
		switch classifyDialError(err) {
		case eventRefused:
			return refusalResult(i > 0) // On a later attempt, the port has only just closed.
		case eventLocalError:
			return resultUnknown
		case eventUnreachable:
			return resultNoAnswer
		}
	}
	return resultAnswered
}

// acceptsConnections reports whether the endpoint accepts connections within half of the probe timeout.
func (w *watcher) acceptsConnections(ctx context.Context) bool {
	ctx, cancel := context.WithTimeout(ctx, w.loop.opts.Timeout/2)
	defer cancel()
	return w.checkServingPort(ctx, w.target.Addr) == resultAnswered
}

// onStream starts to read from a newly opened stream.
func (w *watcher) onStream(pc *probeConn, s Stream) {
	pc.stream, pc.cancelDial = s, nil
	w.roundTrip = time.Since(pc.opened)
	w.wrapperGone, w.streamBackoff = false, 0
	w.loop.wg.Go(func() {
		for {
			healthy, err := s.Read()
			if err != nil {
				w.loop.send(event{watcher: w, source: pc, kind: eventBroken})
				return
			}
			if !w.loop.send(event{
				watcher: w,
				source:  pc,
				kind:    eventResponse,
				good:    healthy,
				id:      w.target.ID,
			}) {
				return
			}
		}
	})
}

// askStream requests a report in the background, so that a member that does not read its stream cannot delay the other
// probes.
func (w *watcher) askStream(pc *probeConn) {
	pc.pending = true
	s := pc.stream // Copy the field, because only the loop may access it.
	w.loop.wg.Go(func() {
		if s.Ask() != nil {
			w.loop.send(event{watcher: w, source: pc, kind: eventBroken})
		}
	})
}

// dialStream opens a stream to the member.
func (l *loop) dialStream(ctx context.Context, w *watcher, pc *probeConn) {
	s, err := l.opts.Stream(ctx, *w.target)
	switch {
	case errors.Is(err, ErrNoStream) && w.checkUDPPort(ctx, w.target.Gossip) == resultRefused:
		l.send(event{watcher: w, source: pc, kind: eventRefused}) // The process exited before this server could ask it.
	case errors.Is(err, ErrNoStream):
		l.send(event{watcher: w, source: pc, kind: eventNoStream})
	case errors.Is(err, io.EOF), errors.Is(err, io.ErrUnexpectedEOF):
		l.send(event{watcher: w, source: pc, kind: eventBroken}) // The connection was accepted by a process that is exiting.
	case err != nil:
		l.send(event{watcher: w, source: pc, kind: classifyDialError(err)})
	case !l.send(event{
		watcher: w,
		source:  pc,
		kind:    eventConnected,
		stream:  s,
	}):
		_ = s.Close()
	}
}

// onNoStream handles a member that does not accept streams. Its endpoint's health is left to what the member announces,
// and the stream is retried with exponential backoff.
func (w *watcher) onNoStream(pc *probeConn) {
	w.abandonProbe(pc)
	w.streamBackoff = backoff.Next(w.streamBackoff, w.interval(), maxStreamBackoff)
	w.nextTick = time.Now().Add(w.streamBackoff)
}

// maxStreamBackoff limits the delay between attempts to open a stream to a member that does not accept them.
const maxStreamBackoff = 30 * time.Second

// dropTCPChecks closes all connections of modeTCPConnect, including those that are still dialing.
func (w *watcher) dropTCPChecks() {
	for _, pc := range slices.Clone(w.conns) {
		if pc.mode == modeTCPConnect {
			w.dropConn(pc)
		}
	}
}
