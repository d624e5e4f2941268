package probe

import (
	"fmt"
	"slices"
	"time"

	"github.com/google/uuid"

	"github.com/rollcall-fleet/rollcall/fleet"
)

const (
	maxLines = 3 // On a lossy network, an old connection may deliver a response before a new one.
	// maxReconnects limits how many broken connections are replaced immediately between two checks. One is not enough,
	// because a dying process may accept another connection before it closes its port.
	reopenings = 3
	// A timer that fires later than maxTimerDelay shows that this process is short of CPU time.
	timerLate = 250 * time.Millisecond
	// timeoutMemory is how long a timeout counts as a sign that the network or this process is slow for other endpoints
	// too. With 20 endpoints and 20% packet loss, it keeps the share of slow endpoints well above zero at all times.
	lateFor = 30 * time.Second
)

// watcher probes one endpoint. It manages the connections and timers, and feeds the results to its detector. The loop
// owns it and calls its methods, none of which block.
type watcher struct {
	loop   *loop
	target *Target

	judge    judge
	reported Evidence // The evidence that was last published.

	tried    bool  // At least one probe has completed.
	verified bool  // The last response carried the expected ID.
	waiting  bool  // A probe is in flight.
	alone    bool  // With ProbeNone: the member's process has exited, but the endpoint's port accepts connections.
	place    place // This endpoint's contribution to loop.timeouts.

	lines    []*line  // Established and dialing connections, oldest first.
	inquiry  *inquiry // The running cross-check of a failure, or nil.
	reopened int      // Number of immediate reconnects since the last health check.
	// When the next probe of any kind is due.
	tick     time.Time
	check    time.Time // When the next health check is due. Earlier ticks send heartbeats.
	beatless time.Time // No heartbeats are sent before this time.
	asked    time.Time // When the last probe was sent.
	deadline time.Time // When the last probe times out.
	silence  silence

	aloneAt  time.Time     // When wrapperGone was set.
	aloneFor int           // Number of checks since wrapperGone was set.
	unable   time.Duration // Delay before retrying a member that does not accept streams. Zero if it does.

	orphaned time.Time // When the member's host closed the stream to the member. Zero while its process is alive.

	answered  Answer        // The most recent response.
	took      time.Duration // Duration of the last answered one-shot check.
	slowest   time.Duration // The slowest recent response time. See decayingMax.
	roundTrip time.Duration // Duration of the last handshake or challenge.

	lateAt time.Time // The last timeout that may indicate a problem for other endpoints too.

	due   time.Time // The watcher's due time and index in the loop's schedule.
	index int
}

// newWatcher returns a watcher that continues from the existing evidence about its endpoint. Its first probe is sent at
// first, or at once if that is in the past. Later probes follow at whole intervals from first.
func newWatcher(l *loop, t *Target, first time.Time) *watcher {
	known, expect := l.known(t.Key), t.ID
	if t.Kind == fleet.ProbeNone {
		expect = uuid.Nil // The stream has already authenticated the process at its other end.
	}
	w := &watcher{
		loop: l, target: t, alone: known.Alone, judge: judge{expect: expect, named: known.Named, verdict: known.Verdict}, tried: known.Tried,
		verified: known.Verified, reported: known, tick: first, index: -1,
	}
	if known.Verdict == Good && !t.Vanished.IsZero() && !known.Since.After(t.Vanished) {
		w.judge.verdict = Unknown // Its next good response must register as a change.
	}
	if known.Tried && w.shared() && !w.doubted() {
		w.tick = w.turn(time.Now())
	}
	return w
}

// stop closes all connections and cancels the inquiry. Later results are ignored.
func (w *watcher) stop() {
	w.dropAll()
	w.endInquiry()
	w.loop.crowd.move(w.place, place{})
}

// nextDue returns when onTimer must be called next.
func (w *watcher) next() time.Time {
	due := w.tick
	if w.waiting && w.deadline.Before(due) {
		due = w.deadline
	}
	if at, pending := w.overdueAt(); pending && at.Before(due) {
		due = at
	}
	return due
}

func (w *watcher) onTime(now time.Time) {
	if w.waiting && !now.Before(w.deadline) {
		w.timedOut(now)
	}
	if at, pending := w.overdueAt(); pending && !now.Before(at) {
		w.onOverdue(now)
	}
	if !now.Before(w.tick) {
		due := w.tick
		w.tick = w.after(now)
		w.onTick(due, now)
	}
}

// onTick sends the health check, heartbeat or reconnect that is due. A new endpoint's first tick may have been due up
// to an interval ago, in which case its second check comes that much sooner.
func (w *watcher) onTick(due, now time.Time) {
	check := !now.Before(w.check)
	switch {
	case w.lost() && !w.connected():
		w.redial(now)
	case w.waiting:
	case check || w.way() != standing && !w.judge.gone:
		w.check, w.reopened = due.Add(w.interval()-w.pause()/2), 0
		w.probe(now)
	case !w.judge.gone:
		w.beat(now)
	}
}

// onTimeout counts an unanswered probe, unless this process was too slow or paused to receive the response. Until there
// is a verdict, it probes again at once.
func (w *watcher) timedOut(now time.Time) {
	if w.slowPage() {
		return
	}
	w.waiting = false
	if now.Sub(w.deadline) > timerLate || w.loop.pulse.asleepSince(w.asked) {
		w.endWait()
		w.probe(now)
		return
	}
	w.loop.opts.Probed(outcomeTimeout, now.Sub(w.asked))
	w.tried = true
	if !w.judge.gone {
		w.lateAt = now
	}
	if w.judge.timeout(w.loop.crowd.share(w.place)) && (w.inquiry == nil || w.inquiry.about == sought) {
		w.askGossip()
	}
	if !w.judge.gone {
		w.probe(now)
		return
	}
	// An application that serves one request at a time is still busy with the abandoned ones, so every server that
	// checks it gives it time to catch up.
	if rest := now.Add(w.timeout() * time.Duration(w.target.Turn.Shares)); w.way() == single && w.tick.Before(rest) {
		w.tick = rest
	}
}

// probe sends a health check on an established connection, or opens a connection for it.
func (w *watcher) probe(now time.Time) {
	w.expect(now)
	if w.way().stays() {
		for _, l := range slices.Backward(w.lines) {
			if l.stands() && !l.asked {
				l.aged = true
				w.ask(l)
				return
			}
			if !l.stands() && now.Sub(l.opened) < w.timeout() {
				return // The check is sent once this connection is established.
			}
		}
	}
	w.open()
}

// beginWait starts the timeout for a probe. The timeout is longer while other endpoints are slow.
func (w *watcher) expect(now time.Time) {
	w.waiting, w.asked = true, now
	w.deadline = now.Add(time.Duration(float64(w.timeout()) * (1 + (patience-1)*w.loop.crowd.share(w.place))))
	if w.silence.since.IsZero() {
		w.silence.since = now
	}
}

// endWait ends the wait for a response, because it has arrived or cannot arrive any more.
func (w *watcher) endWait() { w.waiting, w.silence = false, silence{} }

func (w *watcher) request() []byte {
	last := ""
	if !w.way().stays() {
		last = "Connection: close\r\n"
	}
	return w.http("GET", w.target.Path, last)
}

func (w *watcher) http(method, path, fields string) []byte {
	return fmt.Appendf(nil, "%s %s HTTP/1.1\r\nHost: %s\r\nUser-Agent: rollcall-probe\r\n%s\r\n", method, path, w.target.asked(), fields)
}

func (w *watcher) ask(l *line) {
	if l.stream != nil {
		w.askStream(l)
		return
	}
	w.send(l, w.request(), false)
}

// sendRequest sends an HTTP request on pc.
func (w *watcher) send(l *line, request []byte, beat bool) {
	l.beat = beat
	if err := l.ask(request); err != nil {
		w.onBroken(l)
	}
}

// openConn dials a new connection, and closes the oldest if there are too many.
func (w *watcher) open() {
	y := w.way()
	if y == single {
		w.dropAll() // The application may only serve one connection at a time.
	}
	if w.alone {
		if w.aloneFor++; w.aloneFor%tryStream == 0 {
			w.lines = append(w.lines, w.loop.dial(w, streamed))
		}
	}
	if len(w.lines) >= maxLines {
		w.drop(w.lines[0])
	}
	w.lines = append(w.lines, w.loop.dial(w, y))
}

// dropConn closes a connection. Its later events are ignored.
func (w *watcher) drop(l *line) {
	l.close()
	w.lines = slices.DeleteFunc(w.lines, func(other *line) bool { return other == l })
}

func (w *watcher) dropAll() {
	for len(w.lines) > 0 {
		w.drop(w.lines[0])
	}
}

// publish updates the endpoint's contribution to loop.timeouts, and publishes its evidence if that has changed.
func (w *watcher) tell(now time.Time) {
	if w.judge.gone {
		w.lateAt = time.Time{} // The endpoint itself was at fault, so its timeouts say nothing about others.
	}
	at := place{
		counted: !w.judge.gone, late: !w.lateAt.IsZero() && now.Sub(w.lateAt) <= lateFor,
		overdue: w.silence.overdue && !w.judge.gone,
	}
	if at != w.place {
		w.loop.crowd.move(w.place, at)
		w.place = at
	}
	e := Evidence{
		Verdict: w.judge.verdict, Tried: w.tried, Verified: w.verified, Named: w.judge.named, Unable: w.unable > 0, Alone: w.alone && w.judge.verdict == Good,
		Late: w.judge.late && w.judge.verdict != Hanging, Early: w.judge.early, Since: w.reported.Since,
	}
	if e.Verdict != w.reported.Verdict {
		e.Since = now
		if soon := now.Add(w.pause()); w.lost() && soon.Before(w.tick) {
			w.tick = soon
		}
	}
	if e != w.reported {
		w.reported = e
		w.loop.report(w.target.Key, e)
	}
}
