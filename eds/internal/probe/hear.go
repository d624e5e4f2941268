package probe

import (
	"net"
	"slices"
	"time"

	"github.com/google/uuid"
)

// isCurrent reports whether e comes from a connection or an inquiry that w has not dropped.
func (w *watcher) expects(e event) bool {
	if e.line != nil {
		return slices.Contains(w.lines, e.line)
	}
	return e.inquiry == w.inquiry
}

// handle processes an event from one of w's connections or from its inquiry.
func (w *watcher) handle(e event) {
	switch e.kind {
	case connected:
		if e.stream != nil {
			w.onStream(e.line, e.stream)
		} else {
			w.onConnected(e.line, e.conn)
		}
	case begun:
		w.onBegun(e)
	case answered:
		w.onAnswer(e)
	case closed:
		w.judge.hungUp(e.line.asked)
		w.onBroken(e.line)
	case broke:
		w.onBroken(e.line)
	case refused:
		w.onRefused(e.line)
	case unable:
		w.onUnable(e.line)
	case unreachable:
		w.drop(e.line) // This counts as a timeout once the deadline passes.
	case helpless:
		w.drop(e.line)
		w.endWait() // No probe was sent.
	case witnessed, pinged:
		w.onWord(e)
	case sought:
		w.onSought(e.said)
	}
}

func (w *watcher) onConnected(l *line, conn net.Conn) {
	l.conn, l.giveUp = patient{conn}, nil
	w.roundTrip = time.Since(l.opened)
	if l.way == bare {
		w.dropBare()
		w.answer(true, uuid.Nil)
		return
	}
	w.judge.accepted()
	w.loop.read(w, l, conn)
	if w.lost() && !w.waiting {
		w.expect(time.Now())
	}
	if w.waiting {
		w.ask(l)
	}
}

// onResponse handles a complete response. It keeps the connection that delivered it, if that is persistent, and closes
// the others.
func (w *watcher) onAnswer(e event) {
	if e.line.way != streamed && !e.line.asked {
		w.drop(e.line) // The response is unsolicited.
		return
	}
	e.line.asked, e.line.begun, e.line.aged = false, nil, true
	for _, l := range slices.Clone(w.lines) {
		if l != e.line || !l.way.stays() {
			w.drop(l)
		}
	}
	if e.line.beat {
		w.onHeartbeat(time.Now())
		return
	}
	w.answer(e.good, e.id)
}

// recordLatency updates the endpoint's latency estimate. A response that was delayed by a TCP retransmission timeout or
// more is treated as a sign of packet loss, like a timeout.
func (w *watcher) clock(now time.Time) {
	if w.judge.late || w.judge.gone {
		return
	}
	took := w.answered.Took
	if took >= resentAfter+w.slowest {
		w.lateAt = now
	}
	w.slowest = slower(w.slowest, took)
}

// noteResponse records that a response has arrived, and reports whether a probe was waiting for it.
func (w *watcher) heard(now time.Time, outcome string) (waited bool) {
	w.endInquiry()
	waited = w.waiting
	w.tried, w.answered.At, w.loop.heardAt = true, now, now
	w.endWait()
	if waited {
		w.answered.Took = now.Sub(w.asked)
		w.loop.opts.Probed(outcome, w.answered.Took)
		if w.way().stays() {
			w.clock(now)
		}
	}
	return waited
}

// recordResult passes the result of a health check to the detector, and schedules the next check.
func (w *watcher) answer(good bool, id uuid.UUID) {
	now, outcome := time.Now(), outcomeGood
	if !good {
		outcome = outcomeBad
	}
	waited := w.heard(now, outcome)
	if soon := now.Add(w.interval()); !good && soon.Before(w.tick) {
		w.tick = soon // The servers only take turns while the endpoint is healthy.
	}
	w.verified = id != uuid.Nil && id == w.target.ID
	w.judge.answer(good, id)
	if waited && w.way() == single {
		if w.took = now.Sub(w.asked); w.shared() && !w.doubted() {
			w.tick = w.turn(now)
		}
	}
}

// onBroken replaces a broken connection. A server may close idle connections at any time, so only the result of
// reconnecting counts. However, closing a new connection instead of responding is a failed check.
func (w *watcher) onBroken(l *line) {
	w.drop(l)
	if l.beat {
		w.beatless = time.Now().Add(heartbeatBreak)
	}
	if l.asked && !l.aged && l.way != streamed {
		w.answer(false, uuid.Nil)
		if l.way == single {
			return
		}
	}
	w.judge.broken = true
	if w.reopened < reopenings {
		w.reopened++
		w.open()
	}
}

func (w *watcher) onRefused(l *line) {
	if w.alone && l.way == streamed {
		w.drop(l) // The wrapper is still gone, which is already known.
		return
	}
	w.dropAll()
	if w.waiting {
		w.loop.opts.Probed(outcomeRefused, time.Since(w.asked))
	}
	w.endWait()
	if w.inquiry == nil || w.inquiry.about != witnessed {
		w.askWitnesses()
	}
}

// onWitnessResult handles the result from a witness. A missing answer is ignored if this process was paused in the
// meantime.
func (w *watcher) onWord(e event) {
	q := w.inquiry
	switch {
	case e.said == noAnswer && w.loop.pulse.asleepSince(q.since):
		w.endInquiry()
	case e.kind == pinged && e.said == unasked:
		w.endInquiry() // Gossip is asked again after the next timeout.
	case e.kind == pinged:
		w.endInquiry()
		if e.said != lives || !w.left() {
			w.judge.pinged(e.said)
		}
	default:
		w.onTestimony(q, e)
	}
}

// onRefusalWitness adds a result to the inquiry into a refused connection, and ends the inquiry once nothing can change
// the verdict. An endpoint that was found dead may still answer the challenge.
func (w *watcher) onTestimony(q *inquiry, e event) {
	if e.witness == challenged && e.said == answers {
		w.roundTrip, w.orphaned = time.Since(q.since), time.Time{}
	}
	if e.said == closes {
		if q.heard.challenge == answers && !q.again { // The process may have exited since it answered.
			w.askWitnesses()
			w.inquiry.again = true
			return
		}
		e.said = refuses
	}
	q.heard.add(e.witness, e.said)
	if w.way() == streamed {
		if q.heard.tcp == answers && w.left() {
			return
		}
		if e.witness == gossipPort && e.said == noAnswer {
			w.unanswered(q)
			return
		}
	}
	v := w.judge.refused(q.heard)
	if v != Unknown {
		w.tried, w.verified = true, false
	}
	if v == Dead {
		w.alone = false // Any process that accepts connections from now on is a different one.
	}
	helpless := e.witness == gossipPort && e.said == unasked
	if helpless || v == Refused || v == Contradicted || v == Dead && (q.heard.challenge != unasked || q.heard.tcp == noWitness) {
		w.endInquiry()
	}
}
