package stops

import (
	"fmt"
	"net/http"
	"regexp"
	"strings"
	"time"

	"github.com/rollcall-fleet/rollcall/internal/localfleet"
)

// maxExamples limits the examples of each kind that one run adds to [Result.Examples].
const maxExamples = 5

// stop is the orderly stop of one application.
type stop struct {
	verdict
	addr string
	took time.Duration
}

// Result describes some stops.
type Result struct {
	Took        []time.Duration // For each stop, the time from its beginning until the application had exited.
	Unconfirmed int             // Stops that timed out, or whose drain rollcall did not confirm for another reason.
	Warned      int             // Confirmed stops with a warning.
	Lossy       int             // Confirmed stops that lost a request.

	Requests int
	Skipped  int // Requests that were due, but were not sent because too many were in flight.
	Lost     int // Requests whose caller did not get status 200.
	// The lost requests that Envoy's log ties to a stopped application. The log leaves out records in a burst, and
	// callers who gave up, so the two can add up to less than Lost.
	LostByConfirmed, LostByUnconfirmed int

	Examples []string // Descriptions of some lost requests, unconfirmed stops and warnings.
}

// LostOtherwise returns the number of lost requests that cannot be tied to a stop. A stop may still have caused them.
func (r *Result) LostOtherwise() int { return r.Lost - r.LostByConfirmed - r.LostByUnconfirmed }

// Add adds the stops and requests of another result, but not its examples.
func (r *Result) Add(other Result) {
	r.Took = append(r.Took, other.Took...)
	r.Unconfirmed += other.Unconfirmed
	r.Warned += other.Warned
	r.Lossy += other.Lossy
	r.Requests += other.Requests
	r.Skipped += other.Skipped
	r.Lost += other.Lost
	r.LostByConfirmed += other.LostByConfirmed
	r.LostByUnconfirmed += other.LostByUnconfirmed
}

// String returns the counts on one line.
func (r *Result) String() string {
	return fmt.Sprintf("%d stops, %d unconfirmed, %d of %d requests lost (%d by confirmed stops, %d by unconfirmed stops)",
		len(r.Took), r.Unconfirmed, r.Lost, r.Requests, r.LostByConfirmed, r.LostByUnconfirmed)
}

func summarize(stops []stop, answers localfleet.Answers, envoyLog string) Result {
	r := Result{Requests: len(answers)}
	for _, a := range answers {
		if a.Err != nil || a.Status != http.StatusOK {
			r.Lost++
			r.addExample(r.Lost, "lost after %s: status %d, body %q, error %v", a.Received.Sub(a.Sent), a.Status, a.Body, a.Err)
		}
	}
	failures := failuresByEndpoint(envoyLog)
	for _, s := range stops {
		r.Took = append(r.Took, s.took)
		lost := failures[s.addr]
		if s.unconfirmed != nil {
			r.Unconfirmed++
			r.LostByUnconfirmed += len(lost)
			r.addExample(r.Unconfirmed, "the stop of %s was not confirmed: %v", s.addr, s.unconfirmed)
			continue
		}
		if s.warning != "" {
			r.Warned++
			r.addExample(r.Warned, "the stop of %s was confirmed with a warning: %s", s.addr, s.warning)
		}
		if len(lost) > 0 {
			r.Lossy++
			r.LostByConfirmed += len(lost)
			r.addExample(r.Lossy, "a stop was confirmed after %s, but Envoy logged: %s", s.took, lost[0])
		}
	}
	return r
}

// addExample describes the nth case of a kind, unless that kind has enough examples.
func (r *Result) addExample(nth int, format string, args ...any) {
	if nth <= maxExamples {
		r.Examples = append(r.Examples, fmt.Sprintf(format, args...))
	}
}

// failureLine matches a line of `rollcall envoy run` about a request of the load. The fleet's start may add failures
// without an endpoint.
var failureLine = regexp.MustCompile(`request failed:.* method=POST .* endpoint=(\S+)`)

func failuresByEndpoint(envoyLog string) map[string][]string {
	failures := make(map[string][]string)
	for line := range strings.Lines(envoyLog) {
		if match := failureLine.FindStringSubmatch(line); match != nil {
			failures[match[1]] = append(failures[match[1]], strings.TrimSpace(line))
		}
	}
	return failures
}
