package gossip

import (
	"fmt"
	"log/slog"
	"strings"
)

// logJoinResult logs the result of joining t. A changed result is logged at INFO or WARN and a repeated one at DEBUG. A
// dead member that is still unreachable is expected, so that is logged at DEBUG too.
//
// The outcomes map collects the result for each seed (a configured address to join through) in this round of attempts,
// so that the next round can recognize repeats.
func (r *rejoiner) logJoinResult(t joinTarget, err error, outcomes map[string]string) {
	switch {
	case err != nil:
		why, denied := explainJoinError(err, r.fleetName)
		switch {
		case t.seed != "":
			r.logSeedOutcome(t.String(), slog.LevelWarn, why, outcomes)
		case denied && len(r.remembered) > 0:
			r.logSeedOutcome("remembered members", slog.LevelWarn, why, outcomes)
		default:
			r.log.Debug("member still not reachable", "gossip", t.addr, "reason", why)
		}
	case t.seed == "":
		r.log.Info("joined a lost member again", "gossip", t.addr, "others", r.members.countOthers())
	case r.members.countOthers() == 0:
		r.logSeedOutcome(t.String(), slog.LevelInfo, "it is shutting down, or it is this process itself", outcomes)
	default:
		r.logSeedOutcome(t.String(), slog.LevelInfo, outcomeJoined, outcomes)
	}
}

// String returns the seed as configured, followed by its resolved address if that differs.
func (t joinTarget) String() string {
	if addr := t.addr.String(); t.seed != addr {
		return t.seed + " at " + addr
	}
	return t.seed
}

const outcomeJoined = "" // The outcome of a successful join.

// logSeedOutcome records and logs a seed's outcome. It logs at DEBUG if the outcome is the same as in the previous
// round.
func (r *rejoiner) logSeedOutcome(seed string, level slog.Level, why string, outcomes map[string]string) {
	if last, ok := r.lastOutcomes[seed]; ok && last == why {
		level = slog.LevelDebug
	}
	outcomes[seed] = why
	if why == outcomeJoined {
		r.log.Log(noContext, level, "joined the pool", "seed", seed, "others", r.members.countOthers())
		return
	}
	r.log.Log(noContext, level, "could not join through a seed, still trying", "seed", seed, "reason", why)
}

// joinRejections maps the error texts that memberlist 0.7.0 uses for a rejected join to explanations for an operator.
var joinRejections = []struct{ text, meaning string }{
	{
		"no installed keys could decrypt the message",
		"it has a different gossip key than this process: check --gossip-key-file on both",
	},
	{
		"remote state is encrypted and encryption is not configured",
		"it has a gossip key and this process has none: pass --gossip-key-file",
	},
	{
		"encryption is configured but remote state is not encrypted",
		"it has no gossip key and this process has one: check --gossip-key-file on both",
	},
	{"received invalid msgType", "the process listening there does not speak gossip: check the address"},
}

const connRefusedText = "connection refused" // The end of the error text when nothing is listening.

// hangupSuffixes are the error texts for a connection that was closed without a response, which is what a member of
// another fleet does.
var hangupSuffixes = []string{"EOF", "connection reset by peer", "broken pipe"}

// maxReasonLen limits how many bytes an unauthenticated peer can put into one log line.
const maxReasonLen = 200

// explainJoinError explains to an operator why a join failed. The same cause always gives the same text, so that
// repeats can be detected. denied is true if a member was reached but rejected this process.
func explainJoinError(err error, fleetName string) (why string, denied bool) {
	text := strings.TrimSpace(err.Error())
	for _, r := range joinRejections {
		if strings.Contains(text, r.text) {
			return r.meaning, true
		}
	}
	for _, h := range hangupSuffixes {
		if strings.HasSuffix(text, h) {
			return fmt.Sprintf("it hung up without an answer, most likely because it belongs to another fleet: "+
				"this process has --fleet %s", fleetName), true
		}
	}
	if why = rootCause(text); why == connRefusedText {
		why += ": no member runs there; start it, or check the address"
	}
	return why, false
}

// rootCause returns the last part of an error's text. The earlier parts include a local port, which differs on each
// attempt.
func rootCause(text string) string {
	if i := strings.LastIndex(text, ": "); i >= 0 {
		text = text[i+2:]
	}
	return text[:min(len(text), maxReasonLen)]
}
