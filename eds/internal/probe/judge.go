package probe

import (
	"math"

	"github.com/google/uuid"
)

// Verdict is the conclusion from the probes of one endpoint.
type Verdict string

// The possible verdicts.
const (
	Unknown  Verdict = ""         // There has been no response yet, and no proof of a failure.
	Good     Verdict = "good"     // The last health check passed.
	Failing  Verdict = "failing"  // The endpoint responds, but reports that it cannot serve.
	Replaced Verdict = "replaced" // Another process responds at the endpoint's address.
	Refused  Verdict = "refused"  // The serving port refuses connections, but the process may be alive.
	Dead     Verdict = "dead"     // All ports refuse connections, and the process answers no challenge.
	Hanging  Verdict = "hanging"  // The serving port times out, but the gossip port answers.
	Silent   Verdict = "silent"   // Both the serving port and the gossip port time out.

	// Contradicted means that connections to the endpoint are refused or lost, but its process answers a challenge over
	// UDP from this server or another member. A firewall or a broken link can cause that, but a dead process cannot.
	Contradicted Verdict = "contradicted"
)

// witnessResult is the answer from a witness, an independent source of evidence about an endpoint.
type word uint8

const (
	unasked   word = iota
	noWitness      // There is no witness to consult.
	// The process is alive and the network is at fault: it answers others, or answers pings while all TCP fails.
	vouched
	refuses  // This port refuses connections too.
	closes   // The port refuses connections now, but accepted one just before.
	answers  // The port accepts connections, or a ping or challenge was answered.
	noAnswer // No answer arrived, or not the expected one.
	lives    // A ping was answered, and the endpoint's own port accepts connections.
)

const (
	failingAfter = 2 // Consecutive failed health checks that lead to Failing.
	silentAfter  = 3 // Consecutive timeouts that lead to a verdict while no other endpoint is slow.
	// maxExtraTimeouts is how many more timeouts are required when all other endpoints are slow too. Shared timeouts
	// point to the network or to this server (compare Lifeguard's local health).
	silentMore = 12
	// maxTimeoutFactor multiplies each timeout when all other endpoints are slow too.
	patience = 3
)

// detector is the failure detector for one endpoint. It is a state machine without a clock or I/O, which turns the
// observations that the watcher feeds it into a Verdict.
type judge struct {
	expect  uuid.UUID // The ID that responses should carry. uuid.Nil accepts any.
	verdict Verdict
	named   bool // A response has carried expectedID, so every response from this process will.
	gone    bool // The endpoint refused a connection or was declared silent, so no response is expected.
	late    bool // The last probe timed out.
	broken  bool // A connection has broken since the last response, as happens when a process exits.
	closed  bool // The host closed the last connection cleanly, which this endpoint does not normally do.
	closes  bool // The endpoint is known to close idle connections and accept new ones.
	early   bool // The verdict is that the host has vanished, and timeouts have not confirmed it yet.
	said    word // What gossip found about the current timeouts. resultUnknown if there is no fresh result.

	bad    int // Consecutive failed health checks.
	silent int // Consecutive timeouts since the last response or the last verdict on timeouts.
	enough int // Number of timeouts that are needed for a verdict.
}

// onResponse records whether a health check passed, and the ID that its response carried, if any. A failed response
// without an ID may still come from the expected process, because net/http or a proxy writes some errors without
// calling the handler.
func (j *judge) answer(good bool, id uuid.UUID) {
	j.heard()
	j.named = j.named || j.expect != uuid.Nil && id == j.expect
	if another := id != uuid.Nil && id != j.expect || id == uuid.Nil && good && j.named; another && j.expect != uuid.Nil {
		j.bad, j.verdict = 0, Replaced
		return
	}
	if good {
		j.bad, j.verdict = 0, Good
		return
	}
	if j.bad++; j.bad >= failingAfter {
		j.verdict = Failing
	}
}

// refusalEvidence collects the witnesses' results after a refused connection.
type testimony struct {
	tcp       word // The result of connecting to the gossip port.
	udp       word // The gossip port over UDP: resultRefused or resultNoAnswer.
	challenge word // The challenge to the process: resultAnswered or resultNoAnswer.
	overdue   bool // An answer to the challenge should have arrived by now.
}

// add records the result from one witness.
func (t *testimony) add(who witness, said word) {
	switch who {
	case gossipPort:
		t.tcp = said
	case datagramPort:
		t.udp = said
	case challenged:
		t.challenge = said
	case challengeTime:
		t.overdue = true
	case gossipPings, anySign:
	}
}

// verdict returns the conclusion from the results so far, or Unknown if they prove nothing yet. If cautious is set, it
// waits for the challenge to finish. A gossip port that times out proves nothing, because a firewall rejects
// connections with ICMP and kernels limit the rate of those messages.
func (t testimony) verdict(patient bool) Verdict {
	switch {
	case t.tcp == noWitness:
		return Dead
	case t.tcp == unasked:
		return Unknown
	case t.tcp != refuses && t.tcp != noAnswer:
		return Refused
	case t.challenge == answers:
		return Contradicted
	case t.tcp == noAnswer && t.challenge == noAnswer:
		return Refused
	case t.tcp == noAnswer:
		return Unknown
	case t.challenge == noAnswer, !patient && (t.udp == refuses || t.overdue):
		return Dead
	default:
		return Unknown
	}
}

// onRefused records the evidence after the serving port has refused a connection, and returns the verdict on that
// evidence. After Dead, it may be called again with more evidence, because a late answer still counts.
func (j *judge) refused(t testimony) Verdict {
	v := t.verdict(j.patient())
	switch {
	case j.closed && (v == Contradicted || v == Unknown && t.overdue):
		v = Refused // The clean close already shows that the port was closed.
	case v == Refused && t.tcp == noAnswer && j.verdict == Contradicted:
		v = Dead // The process answered challenges until now, and has stopped.
	}
	if v == Unknown {
		return v
	}
	j.heard()
	j.bad, j.gone = 0, true
	switch {
	case v == Dead:
		j.verdict = Dead
	case v == Refused && t.challenge == answers && j.verdict == Dead: // The answer to the challenge arrived late.
		j.verdict = Refused
	case v == Refused:
		j.suspect(Refused)
	default:
		j.contradict()
	}
	return v
}

// onPeerClosed records that the endpoint's host closed an established connection cleanly. If the next connection is
// refused, the port was really closed, because a firewall would have reset the connection or dropped its packets. There
// are two exceptions, in which the refusal may still come from a firewall. The server may routinely close idle
// connections, or a pending request may have been dropped, which left the connection idle for longer than usual.
func (j *judge) hungUp(asked bool) { j.closed = !asked && !j.closes }

// onAccepted records that the endpoint's port has accepted a new connection.
func (j *judge) accepted() { j.closes, j.closed = j.closes || j.closed && !j.gone, false }

// needsCaution reports whether a refusal may come from a firewall. That is likely if an earlier failure was
// contradicted, or if the endpoint first timed out without any connection breaking.
func (j *judge) patient() bool { return j.verdict == Contradicted || j.late && !j.broken }

// markReachable resets the state that tracks timeouts and broken connections.
func (j *judge) heard() {
	j.gone, j.late, j.broken, j.early, j.silent, j.said = false, false, false, false, 0, unasked
}

// onHostVanished records that the endpoint's host gave no sign of life for a short time while other hosts did. Its
// timeouts continue to be counted.
func (j *judge) vanished() {
	if j.verdict == Good {
		j.verdict, j.gone, j.early = Silent, true, true
	}
}

// suspect sets an inconclusive verdict, unless the process has already been proven to have exited.
func (j *judge) suspect(v Verdict) {
	if j.verdict != Dead && j.verdict != Replaced {
		j.verdict = v
	}
}

// onTimeout records a timeout. slowShare is the fraction of the other endpoints that are slow too. It reports whether
// gossip should be asked now, which happens one timeout early so that the verdict does not have to wait for the answer.
func (j *judge) timeout(share float64) bool {
	j.late, j.bad = true, 0
	j.silent++
	if j.verdict == Contradicted {
		return true
	}
	j.enough = silentAfter + int(math.Ceil(silentMore*share))
	if j.silent < j.enough-1 {
		j.said = unasked // The result would be outdated by the time it is needed.
		return false
	}
	j.weigh()
	return j.silent > 0 && j.said == unasked
}

// onPingResult records what gossip found after timeouts. For a contradicted endpoint, gossip is asked after every
// timeout, and it takes two equal results in a row to change the verdict. One is not enough, because it looks like a
// hang if a firewall stops dropping packets between the probe and the ping.
func (j *judge) pinged(said word) {
	again := said == j.said
	j.said = said
	switch {
	case j.verdict != Contradicted:
		j.weigh()
	case said != vouched && again:
		j.conclude()
	}
}

// contradict records that the process is alive. An earlier verdict that shows a fault in the endpoint itself is kept.
func (j *judge) contradict() {
	switch {
	case j.verdict == Failing, j.verdict == Hanging, j.verdict == Replaced, j.verdict == Refused && j.closed:
	default:
		j.verdict = Contradicted
	}
}

func (j *judge) weigh() {
	if j.silent < j.enough || j.said == unasked {
		return
	}
	j.conclude()
}

// concludeTimeouts turns the timeouts and gossip's result into a verdict.
func (j *judge) conclude() {
	switch j.said {
	case answers:
		j.suspect(Hanging)
	case vouched:
		j.contradict()
	default:
		j.suspect(Silent)
	}
	j.gone, j.early, j.silent, j.said = true, false, 0, unasked
}
