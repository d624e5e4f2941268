package probe

import (
	"net"
	"slices"
	"time"

	"github.com/google/uuid"
)

// isCurrent reports whether e comes from a connection or an inquiry that the watcher has not dropped.
func (w *watcher) isCurrent(e event) bool {
	if e.source != nil {
		return slices.Contains(w.conns, e.source)
	}
	return e.inquiry == w.inquiry
}

// handle processes an event, which is the result of background I/O for this watcher's endpoint. It updates the
// connections and passes what it has learned to the detector, which draws the verdict.
//
// An event comes from one of the watcher's connections or from its inquiry. An inquiry cross-checks a failed probe by
// asking witnesses, which are independent sources of evidence. For example, a killed process first causes eventClosed,
// so the watcher reconnects. That causes eventRefused, so it starts an inquiry. Each witness then delivers an
// eventRefusalWitness, until the detector has a verdict.
func (w *watcher) handle(e event) {
	switch e.kind {
	case eventConnected:
		if e.stream != nil {
			w.onStream(e.source, e.stream)
		} else {
			w.onConnected(e.source, e.conn)
		}
	case eventResponseStarted:
		w.onResponseStarted(e)
	case eventResponse:
		w.onResponse(e)
	case eventClosed:
		w.detector.onPeerClosed(e.source.pending)
		w.replaceConn(e.source)
	case eventBroken:
		w.replaceConn(e.source)
	case eventRefused:
		w.onRefused(e.source)
	case eventNoStream:
		w.onNoStream(e.source)
	case eventUnreachable:
		w.dropConn(e.source) // This counts as a timeout once the deadline passes.
	case eventLocalError:
		w.abandonProbe(e.source)
	case eventRefusalWitness, eventPingResult:
		w.onWitnessResult(e)
	case eventHostResult:
		w.onHostResult(e.result)
	}
}

func (w *watcher) onConnected(pc *probeConn, conn net.Conn) {
	w.roundTrip = time.Since(pc.opened)
	if pc.mode == modeTCPConnect {
		w.dropTCPChecks()
		w.recordResult(true, uuid.Nil)
		return
	}
	pc.conn = deadlineConn{conn}
	pc.cancelDial = nil
	w.detector.onAccepted()
	w.loop.startReading(w, pc, conn)
	if w.isSilentPersistent() && !w.waiting {
		w.beginWait(time.Now())
	}
	if w.waiting {
		w.sendCheck(pc)
	}
}

// onResponse handles a complete response. It keeps the connection that delivered it, if that is persistent, and closes
// the others.
func (w *watcher) onResponse(e event) {
	if e.source.mode != modeMemberStream && !e.source.pending {
		w.dropConn(e.source) // The response is unsolicited.
		return
	}
	e.source.pending = false
	e.source.partial = nil
	e.source.wasIdle = true
	for _, pc := range slices.Clone(w.conns) {
		if pc != e.source || !pc.mode.isPersistent() {
			w.dropConn(pc)
		}
	}
	if e.source.isHeartbeat {
		w.onHeartbeat(time.Now())
		return
	}
	w.recordResult(e.good, e.id)
}

// recordLatency updates the endpoint's latency estimate. A response that was delayed by a TCP retransmission timeout or
// more is treated as a sign of packet loss, like a timeout.
func (w *watcher) recordLatency(now time.Time) {
	if w.detector.timedOut || w.detector.down {
		return
	}
	took := w.lastAnswer.Took
	if took >= minRetransmitTimeout+w.slowest {
		w.lastTimeoutAt = now
	}
	w.slowest = decayingMax(w.slowest, took)
}

// noteResponse records that a response has arrived, and reports whether a probe was waiting for it.
func (w *watcher) noteResponse(now time.Time, outcome string) (waited bool) {
	w.cancelInquiry()
	waited = w.waiting
	w.probed = true
	w.lastAnswer.At = now
	w.loop.recordResponse(now)
	w.endWait()
	if waited {
		w.lastAnswer.Took = now.Sub(w.sentAt)
		w.loop.opts.OnProbe(outcome, w.lastAnswer.Took)
		if w.mode().isPersistent() {
			w.recordLatency(now)
		}
	}
	return waited
}

// recordResult passes the result of a health check to the detector, and schedules the next check.
func (w *watcher) recordResult(good bool, id uuid.UUID) {
	if w.diedWithRegistrar {
		w.endWait()
		w.investigateRefusalOnce()
		return
	}
	now := time.Now()
	outcome := outcomeGood
	if !good {
		outcome = outcomeBad
	}
	waited := w.noteResponse(now, outcome)
	if soon := now.Add(w.interval()); !good && soon.Before(w.nextTick) {
		w.nextTick = soon // The servers only take turns while the endpoint is healthy.
	}
	w.verified = id != uuid.Nil && id == w.target.ID
	if w.target.ThirdParty {
		w.detector.idUsage = w.detector.idUsage.afterThirdPartyResponse(good, id, w.target.ID)
	}
	w.detector.onResponse(good, id)
	if waited && w.mode() == modeHTTPOneShot {
		w.oneShotLatency = now.Sub(w.sentAt)
		if w.takesTurns() && !w.isInDoubt() {
			w.nextTick = w.nextTurn(now)
		}
	}
}

// replaceConn closes a broken or unusable connection and reconnects. A server may close idle connections at any time,
// so only the result of reconnecting counts. However, closing a new connection instead of responding is a failed check.
func (w *watcher) replaceConn(pc *probeConn) {
	w.dropConn(pc)
	// A heartbeat is a cheap request between two health checks. The server may not tolerate it, so pause them.
	if pc.isHeartbeat {
		w.noHeartbeatUntil = time.Now().Add(heartbeatBackoff)
	}
	if pc.pending && !pc.wasIdle && pc.mode != modeMemberStream {
		w.recordResult(false, uuid.Nil)
		if pc.mode == modeHTTPOneShot {
			return
		}
	}
	w.detector.connBroken = true
	if w.reconnects < maxReconnects {
		w.reconnects++
		w.openConn()
	}
}

// onRefused starts an inquiry into a refused connection, unless one is already running.
func (w *watcher) onRefused(pc *probeConn) {
	if w.wrapperGone && pc.mode == modeMemberStream {
		w.dropConn(pc) // The member's process is still gone, which is already known.
		return
	}
	w.dropAllConns()
	if w.waiting {
		w.loop.opts.OnProbe(outcomeRefused, time.Since(w.sentAt))
	}
	w.endWait()
	w.investigateRefusalOnce()
}

func (w *watcher) investigateRefusalOnce() {
	if w.inquiry == nil || w.inquiry.kind != eventRefusalWitness {
		w.investigateRefusal()
	}
}

// onWitnessResult handles the result from a witness. A missing answer is ignored if this process was paused in the
// meantime.
func (w *watcher) onWitnessResult(e event) {
	q := w.inquiry
	switch {
	case e.result == resultNoAnswer && w.loop.pauses.pausedSince(q.since):
		w.cancelInquiry()
	case e.kind == eventPingResult && e.result == resultUnknown:
		w.cancelInquiry() // Gossip is asked again after the next timeout.
	case e.kind == eventPingResult:
		w.cancelInquiry()
		if e.result != resultServing || !w.continueWithoutWrapper() {
			w.detector.onPingResult(e.result)
		}
	default:
		w.onRefusalWitness(q, e)
	}
}

// onRefusalWitness adds a result to the inquiry into a refused connection, and ends the inquiry once nothing can change
// the verdict. It goes on after the verdict Dead, because the challenge (a UDP message that only the process can
// answer) may still be answered late.
func (w *watcher) onRefusalWitness(q *inquiry, e event) {
	if e.witness == witnessChallenge && e.result == resultAnswered {
		w.roundTrip = time.Since(q.since)
		w.orphanedAt = time.Time{}
	}
	if e.result == resultJustClosed {
		if q.results.challenge == resultAnswered && !q.isRetry { // The process may have exited since it answered.
			w.investigateRefusal()
			w.inquiry.isRetry = true
			return
		}
		e.result = resultRefused
	}
	q.results.add(e.witness, e.result)
	// In this mode, the refused connection was the stream to the wrapper, the member that checks the application.
	// The TCP witness has tried the application's own port, which may have outlived the wrapper.
	if w.mode() == modeMemberStream {
		if q.results.tcp == resultAnswered && w.continueWithoutWrapper() {
			return
		}
		if e.witness == witnessTCP && e.result == resultNoAnswer {
			w.onPortTimeout(q)
			return
		}
	}
	v := w.detector.onRefused(q.results)
	if v != Unknown {
		w.probed = true
		w.verified = false
		w.diedWithRegistrar = w.target.hasRegistrar() && v == Dead && q.results.tcp == resultRefused
	}
	if v == Dead {
		w.wrapperGone = false // Any process that accepts connections from now on is a different one.
	}
	cannotDial := e.witness == witnessTCP && e.result == resultUnknown
	mayStillAnswer := q.results.challenge == resultUnknown && q.results.tcp != resultNoWitness
	isCertainlyDead := v == Dead && !mayStillAnswer
	isFinal := v == Refused || v == Contradicted || isCertainlyDead
	if cannotDial || isFinal {
		w.cancelInquiry()
	}
}
