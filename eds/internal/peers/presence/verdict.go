package presence

import (
	"time"

	"github.com/rollcall-fleet/rollcall/eds/internal/reports/observed"
	"github.com/rollcall-fleet/rollcall/eds/internal/xds/ledger"
	"github.com/rollcall-fleet/rollcall/internal/util/draintime"
)

const (
	// reconnectTime is how long an Envoy, or its successor, has to connect before the status reports it. It exceeds the
	// longest restart delay of the packaged unit. A client that has timed out has had that time already.
	reconnectTime = 15 * time.Second
	// answerTimeout is how much longer the status waits for a server that does not answer. It spans several exchanges, so
	// that one that times out is not enough.
	answerTimeout = 5 * exchangeTimeout
	// returnGrace is how long an Envoy still counts as cut off after its first stream has returned. Its other streams, and
	// its other process during a reload, each reconnect after a backoff of their own.
	returnGrace = draintime.MaxReconnectBackoff + time.Second
)

// cause says how a client was lost.
type cause int

const (
	vanished   cause = iota // No server has it, although it has not closed a connection. See ledger.Vanished.
	died                    // An Envoy's connection was closed without a goodbye.
	serverLost              // It was connected to a server that has stopped answering.
)

// verdict says what has become of a lost client.
type verdict int

const (
	unjudged     verdict = iota // The other servers have not been asked yet.
	suspected                   // It is too early for the status. A vanished client already holds up waits.
	accountedFor                // Nothing is wrong any more, and the absence is dropped.
	cutOff                      // It may be routing with outdated endpoints.
	notMoved                    // It is the same, if its server is lost for good.
	dead                        // It routes nothing, so no wait depends on it.
)

// absence is a client process that a server has lost.
type absence struct {
	// Only streams that were opened after Heard show that the client is back.
	ledger.Vanished
	cause       cause
	streams     int                  // For serverLost: how many streams it had there.
	supervision observed.Supervision // For died: what was known when the death was confirmed.
	failoverEnd time.Time            // For a client of a crashed and restarted server: until when drains wait for it.

	verdict    verdict       // The latest one.
	age        time.Duration // How long this server has known of it, without the time for which the server was paused.
	returnedAt time.Time     // When this server first found the client back. Zero until then.
}

// reportAge returns the age from which the status may report the absence.
func (a *absence) reportAge() time.Duration {
	if a.cause == died || a.AfterCrash || a.Unconnected {
		return reconnectTime
	}
	return 0
}

func (a *absence) isDue() bool      { return a.age >= a.reportAge() }
func (a *absence) isReported() bool { return a.verdict == cutOff || a.verdict == dead }

// evidence is what the lists of all servers say about an absence.
type evidence struct {
	newStreams   int  // How many streams the client has opened since it was last heard from.
	isConnected  bool // The same process is a client of a running server.
	hasExited    bool // The same process has reported its exit.
	hasSuccessor bool // An edge Envoy from its address has taken its place.
	hasClients   bool // A running server has a client of any kind.
	supervision  observed.Supervision

	isComplete bool // Every running server has just answered.
	isExcused  bool // An operator has dismissed the death, or its machine has left the fleet.
}

// isBack reports whether the client gets updates again. A connection that is merely open says nothing about a client that
// has timed out, because it may be that of another process with the same node ID, or another stream of the same one.
func (e evidence) isBack(a *absence) bool {
	needsNoNewStream := a.Kind == ledger.KindPoller || a.Unconnected
	return e.newStreams >= max(a.streams, 1) || (needsNoNewStream && e.isConnected)
}

// disprovesDeath reports whether a death is no problem. Without a supervisor, that holds while the fleet has a client left,
// because some versions of Envoy shut down without a goodbye.
func (e evidence) disprovesDeath() bool {
	return e.hasSuccessor || e.supervision.WasStopped || (!e.supervision.IsSupervised() && e.hasClients)
}

// judge returns the verdict on an absence. The first row that matches applies:
//
//	Cause       Condition                                                        Verdict
//	died        it is excused                                                    accountedFor
//	died        it is younger than reconnectTime                                 suspected
//	died        the evidence disproves the death                                 accountedFor
//	others      the process has exited, or the record has expired                accountedFor
//	vanished    it is an Envoy that was cut off, and is back within returnGrace  cutOff
//	others      the client is back                                               accountedFor
//	serverLost                                                                   notMoved
//	any         it is not due, or a server may yet answer                        suspected
//	died                                                                         dead
//	vanished                                                                     cutOff
//
// The second row comes before the third, or the old Envoy of a reload, which exits a moment after its killed successor, would
// be taken for a replacement. Time does not revive an Envoy, so a death never expires.
func judge(a *absence, e evidence, now time.Time) verdict {
	hasDied := a.cause == died
	isEarly := !a.isReported() && !a.isDue()
	awaitsAnswers := !a.isReported() && !e.isComplete && a.age < a.reportAge()+answerTimeout
	isInGrace := a.verdict == cutOff && a.Kind == ledger.KindEnvoy && (a.returnedAt.IsZero() || now.Sub(a.returnedAt) < returnGrace)
	switch {
	case hasDied && e.isExcused:
		return accountedFor
	case hasDied && isEarly:
		return suspected
	case hasDied && e.disprovesDeath():
		return accountedFor
	case !hasDied && (e.hasExited || now.Sub(a.LastSign()).Abs() >= retention):
		return accountedFor
	case !hasDied && e.isBack(a) && isInGrace:
		return cutOff
	case !hasDied && e.isBack(a):
		return accountedFor
	case a.cause == serverLost:
		return notMoved
	case isEarly || awaitsAnswers:
		return suspected
	case hasDied:
		return dead
	default:
		return cutOff
	}
}
