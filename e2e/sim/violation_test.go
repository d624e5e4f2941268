package sim

import (
	"slices"
	"strings"

	"github.com/rollcall-fleet/rollcall/client"
)

// violation is a broken promise. The fields after text say what it concerns, as far as they apply, so that a known
// violation can be told from a new one.
type violation struct {
	invariant *invariant
	text      string

	envoy   *envoy
	app     *app
	fault   *fault
	record  *record
	problem client.Finding
}

// report fails the test unless the violation is a known one. Only a seed's first failure is printed.
func (w *world) report(v violation) {
	if w.hasStopped {
		return
	}
	for _, known := range knownViolations {
		if slices.Contains(known.invariants, v.invariant) && known.matches(w, v) && !*strictFlag {
			w.countKnown(known, v)
			return
		}
	}
	w.tracef("VIOLATION %s", v.text)
	w.hasStopped = true
	file, err := w.trace.save(w.seed)
	w.must(err)
	testName, _, _ := strings.Cut(w.t.Name(), "/")
	w.t.Errorf("seed %d, round %d: %s\n\nThe promise: %s\nThe fleet: %s\nThe faults:\n%s\n%s\n"+
		"The whole trace, with the logs of all processes: %s\nTo try again: make sim ARGS=\"-run %s -seed %d -count 10\"",
		w.seed, w.round.number, v.text, v.invariant.promise, w.describeFleet(), w.round.describeFaults(),
		w.trace.format(w.round.beganAt, false), file, testName, w.seed)
}

// countKnown counts a known violation once per round.
func (w *world) countKnown(known knownViolation, v violation) {
	if w.round.reported[known.name] {
		return
	}
	if w.round.reported == nil {
		w.round.reported = make(map[string]bool)
	}
	w.round.reported[known.name] = true
	w.tracef("KNOWN VIOLATION %s", v.text)
	w.count("KNOWN VIOLATION: " + known.name)
}
