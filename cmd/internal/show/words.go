package show

import (
	"cmp"
	"slices"
	"strings"

	"github.com/rollcall-fleet/rollcall/client"
)

// People read the state of an endpoint as one of four words, with the reason beside it. The console has the same
// table in lib/words.js. Only rollcall why shows the API's state, which is one of a dozen.
const (
	wordUp      = "up"
	wordFailing = "failing" // it gets requests, and something is wrong
	wordDown    = "down"
	wordOut     = "out" // an operator has taken it out, or it leaves
)

// meanings are the API's states in words, for where it gives no cause.
var meanings = map[string]string{
	"healthy":      "it answers",
	"unprobed":     "nothing checks it",
	"draining":     "it is about to leave",
	"left":         "it has left",
	"unhealthy":    "its health check fails",
	"dead":         "its ports refuse connections",
	"refusing":     "its port refuses connections",
	"hanging":      "its port does not answer",
	"silent":       "nothing of it answers",
	"contradicted": "connections to it fail, but its process answers",
	"lying":        "all requests to it fail, its health check passes",
	"damped":       "it came and went too often",
}

// orders are how the API's causes begin where operators keep an endpoint out, whether it answers or not.
var orders = []string{"drained", "excluded", notListed}

const notListed = "not in the list" // that pins a service

// An endpoint counts as failing from this share and rate of requests, in which a single one does not matter.
const (
	failingShare = 0.1
	failingRate  = 5 // requests a second, of which the API has those of the last 10 s
)

// Condition returns the word for an endpoint, and the reason. What the API does not say, such as the cause in an event, may
// be missing.
func Condition(h client.Host) (word, reason string) {
	reason = cmp.Or(h.Cause, meanings[h.State], h.State)
	answers := h.State == "healthy" || h.State == "unprobed"
	switch l := h.Load; {
	case h.Served && !answers:
		return wordFailing, reason
	case h.Served && l != nil && l.Requests >= failingRate && l.Failed >= failingShare*l.Requests:
		return wordFailing, reason + ", but " + share(*l) + " of its requests fail"
	case h.Served:
		return wordUp, reason
	case answers:
		return wordOut, h.Cause // what it answers is not the reason
	case h.State == "draining", h.State == "left", h.State == "unknown", // in the history, of one that no longer exists
		slices.ContainsFunc(orders, func(order string) bool { return strings.HasPrefix(h.Cause, order) }):
		return wordOut, reason
	default:
		return wordDown, reason
	}
}
