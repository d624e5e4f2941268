package gossip

import (
	"fmt"
	"log/slog"
	"strings"
)

// logJoinResult logs the result of joining t. A changed result is logged at INFO or WARN and a repeated one at DEBUG. A
// dead member that is still unreachable is expected, so that is logged at DEBUG too.
func (r *rejoiner) report(t target, err error, outcome map[string]string) {
	switch {
	case err != nil:
		why, denied := reason(err, r.fleet)
		switch {
		case t.seed != "":
			r.say(t.String(), slog.LevelWarn, why, outcome)
		case denied && len(r.remembered) > 0:
			r.say("remembered members", slog.LevelWarn, why, outcome)
		default:
			r.log.Debug("member still not reachable", "gossip", t.addr, "reason", why)
		}
	case t.seed == "":
		r.log.Info("joined a lost member again", "gossip", t.addr, "others", r.members.others())
	case r.members.others() == 0:
		r.say(t.String(), slog.LevelInfo, "it is this process itself", outcome)
	default:
		r.say(t.String(), slog.LevelInfo, joinedText, outcome)
	}
}

// String returns the seed as configured, followed by its resolved address if that differs.
func (t target) String() string {
	if addr := t.addr.String(); t.seed != addr {
		return t.seed + " at " + addr
	}
	return t.seed
}

const joinedText = "" // The outcome of a successful join.

// logSeedOutcome records and logs a seed's outcome. It logs at DEBUG if the outcome is the same as in the previous
// round.
func (r *rejoiner) say(seed string, level slog.Level, why string, outcome map[string]string) {
	if last, ok := r.outcome[seed]; ok && last == why {
		level = slog.LevelDebug
	}
	outcome[seed] = why
	if why == joinedText {
		r.log.Log(noContext, level, "joined the pool", "seed", seed, "others", r.members.others())
		return
	}
	r.log.Log(noContext, level, "could not join through a seed, still trying", "seed", seed, "reason", why)
}

// joinRejections maps the error texts that memberlist 0.7.0 uses for a rejected join to explanations for an operator.
var refusals = []struct{ text, meaning string }{
	{"no installed keys could decrypt the message", "it has another gossip key than this process: check --gossip-key-file on both"},
	{"remote state is encrypted and encryption is not configured", "it has a gossip key and this process has none: pass --gossip-key-file"},
	{"encryption is configured but remote state is not encrypted", "it has no gossip key and this process has one: check --gossip-key-file on both"},
	{"received invalid msgType", "what listens there does not speak gossip: check the address"},
}

const refused = "connection refused" // The end of the error text when nothing is listening.

// hangupSuffixes are the error texts for a connection that was closed without a response, which is what a member of
// another fleet does.
var hangups = []string{"EOF", "connection reset by peer", "broken pipe"}

// maxReasonLen limits how many bytes an unauthenticated peer can put into one log line.
const maxReason = 200

// explainJoinError explains to an operator why a join failed. The same cause always gives the same text, so that
// repeats can be detected. denied is true if a member was reached but rejected this process.
func reason(err error, fleetName string) (why string, denied bool) {
	text := strings.TrimSpace(err.Error())
	for _, r := range refusals {
		if strings.Contains(text, r.text) {
			return r.meaning, true
		}
	}
	for _, h := range hangups {
		if strings.HasSuffix(text, h) {
			return fmt.Sprintf("it hung up without an answer, most likely because it is of another fleet: this process has --fleet %s", fleetName), true
		}
	}
	if why = cause(text); why == refused {
		why += ": no member runs there; start it, or check the address"
	}
	return why, false
}

// rootCause returns the last part of an error's text. The earlier parts include a local port, which differs on each
// attempt.
func cause(text string) string {
	if i := strings.LastIndex(text, ": "); i >= 0 {
		text = text[i+2:]
	}
	return text[:min(len(text), maxReason)]
}
