package consulapi

import (
	"cmp"
	"time"

	"github.com/rollcall-fleet/rollcall/internal/healthcheck"
	"github.com/rollcall-fleet/rollcall/internal/util/sanitize"
)

// defaultThreshold returns how many failures in a row make a check critical if FailuresBeforeCritical is not set. The
// numbers are the same as for endpoints that are registered in any other way.
func defaultThreshold(outcome healthcheck.Outcome) int {
	switch outcome {
	case healthcheck.Refused:
		return 1
	case healthcheck.TimedOut, healthcheck.Unreachable:
		return 3
	default:
		return 2
	}
}

// contradictionHold is how long a server ignores its own failures to connect once another server has connected
// successfully.
const contradictionHold = 5 * time.Minute

// checkAttempt is one run of a check, with what else this server knows about the endpoint.
type checkAttempt struct {
	healthcheck.Result
	at time.Time
	// The check could not connect, but the machine answers on another path, so the network is not the cause.
	machineAnswers bool
	// The failure detector has concluded that the endpoint's process has exited.
	endpointIsDead bool
	// This is the first attempt since the endpoint died, so a response comes from a process that has just opened the port.
	followsExit bool
}

// checkHistory holds one server's recent results for one check, and turns them into the check's status. It has no clock
// and does no I/O.
type checkHistory struct {
	successes, failures int // Consecutive results. At most one of them is not zero.
	lastOutput          string
	// This server made the check critical because it could not connect.
	reportedNoConnection bool
	// Until this time, this server's failures to connect are attributed to its own network path.
	distrustUntil time.Time
}

// apply updates the status and output of c with the result of an attempt. The first row that matches applies:
//
//	The attempt                                    Effect on the status
//	was skipped                                    none
//	passed, or returned a warning                  a success, see applySuccess
//	connected to a new process, but failed         critical at once
//	connected, but failed                          a failure, see applyFailure
//	could not connect, within contradictionHold    none, because this server's own path is suspected
//	could not connect, and the process has exited  critical at once
//	could not connect, but the machine answers     a failure
//	could not connect otherwise                    none, because the network may be at fault
func (h *checkHistory) apply(c *check, attempt checkAttempt) {
	if attempt.Outcome == healthcheck.Skipped {
		return
	}
	// This server made the check critical and it no longer is, so another server must have connected since.
	if h.reportedNoConnection && c.Status != critical {
		h.reportedNoConnection = false
		h.distrustUntil = attempt.at.Add(contradictionHold)
	}
	if attempt.Outcome.Connected() {
		h.reportedNoConnection = false
		h.distrustUntil = time.Time{}
	}
	before := c.Status
	switch {
	case attempt.Outcome == healthcheck.Passed, attempt.Outcome == healthcheck.Warned:
		h.applySuccess(c, attempt.Outcome)
	case attempt.Outcome.Connected() && attempt.followsExit:
		h.requireNewPass(c)
	case attempt.Outcome.Connected():
		h.applyFailure(c, attempt.Outcome)
	case attempt.at.Before(h.distrustUntil):
	case attempt.endpointIsDead:
		h.requireNewPass(c)
		h.reportedNoConnection = true
	case attempt.machineAnswers:
		h.applyFailure(c, attempt.Outcome)
		h.reportedNoConnection = c.Status == critical
	}
	// Every change of the output is replicated. Servers can see different outputs, so each writes only when the status or
	// its own output has changed. A failure that has not affected the status is not shown.
	output := sanitize.Clip(sanitize.Clean(attempt.Output), maxOutputBytes)
	explainsStatus := c.Status == statusOf(attempt.Outcome)
	isNewOutput := output != h.lastOutput || c.Output == ""
	if c.Status != before || (explainsStatus && isNewOutput) {
		c.Output = output
	}
	h.lastOutput = output
}

// requireNewPass makes c critical whatever its thresholds are, because the process that passed it has exited.
func (h *checkHistory) requireNewPass(c *check) {
	h.successes = 0
	c.Status = critical
	c.Hanging = false
}

func (h *checkHistory) applySuccess(c *check, outcome healthcheck.Outcome) {
	h.successes++
	h.failures = 0
	if c.Status != critical || h.successes >= c.Run.SuccessBeforePassing {
		c.Status = statusOf(outcome)
		c.Hanging = false
	}
}

func (h *checkHistory) applyFailure(c *check, outcome healthcheck.Outcome) {
	h.successes = 0
	h.failures++
	switch {
	case h.failures >= cmp.Or(c.Run.FailuresBeforeCritical, defaultThreshold(outcome)):
		// A check that was critical for another reason, or has never passed, does not improve by timing out.
		c.Hanging = outcome == healthcheck.TimedOut && (c.Status != critical || c.Hanging)
		c.Status = critical
	case c.Status == passing && c.Run.FailuresBeforeWarning > 0 && h.failures >= c.Run.FailuresBeforeWarning:
		c.Status = warning
	}
}

// statusOf returns the status that an outcome leads to once it has occurred often enough.
func statusOf(outcome healthcheck.Outcome) string {
	switch outcome {
	case healthcheck.Passed:
		return passing
	case healthcheck.Warned:
		return warning
	default:
		return critical
	}
}
