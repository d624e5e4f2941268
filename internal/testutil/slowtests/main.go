// Command slowtests reads the events of go test -json, and prints the slowest tests and the number of tests.
//
// The time that Go reports for an end-to-end test is mostly the wait for its turn. The harness records each wait in the
// attribute "waited", and this command subtracts it.
package main

import (
	"cmp"
	"encoding/json"
	"fmt"
	"io"
	"os"
	"path"
	"slices"
	"strings"
	"time"
)

const (
	listedTests  = 20
	modulePrefix = "github.com/rollcall-fleet/rollcall/"
)

// event has the fields of test2json's output that the report needs.
type event struct {
	Action, Package, Test string
	Key, Value            string  // The attribute of the action "attr".
	Elapsed               float64 // In seconds.
}

type testID struct{ pkg, name string }

func (id testID) isTopLevel() bool { return !strings.Contains(id.name, "/") }

type timing struct {
	testID
	seconds float64
}

// report times top-level tests and parallel subtests. Go includes any other subtest in the time of its parent.
type report struct {
	isParallel map[testID]bool
	waited     map[testID]time.Duration
	timings    []timing
	results    map[string]int // The number of top-level tests by their last action.
}

func main() {
	if err := run(os.Stdin, os.Stdout); err != nil {
		fmt.Fprintln(os.Stderr, "slowtests:", err)
		os.Exit(1)
	}
}

func run(in io.Reader, out io.Writer) error {
	r := report{isParallel: map[testID]bool{}, waited: map[testID]time.Duration{}, results: map[string]int{}}
	for decoder := json.NewDecoder(in); decoder.More(); {
		var e event
		if err := decoder.Decode(&e); err != nil {
			return fmt.Errorf("read the output of go test -json: %w", err)
		}
		if e.Test != "" {
			r.add(e)
		}
	}
	r.print(out)
	return nil
}

func (r *report) add(e event) {
	id := testID{strings.TrimPrefix(e.Package, modulePrefix), e.Test}
	switch e.Action {
	case "pause":
		r.isParallel[id] = true
	case "attr":
		if waited, err := time.ParseDuration(e.Value); e.Key == "waited" && err == nil {
			r.waited[r.timedAs(id)] += waited
		}
	case "pass", "fail", "skip":
		if id.isTopLevel() {
			r.results[e.Action]++
		}
		if r.timedAs(id) == id {
			r.timings = append(r.timings, timing{id, e.Elapsed - r.waited[id].Seconds()})
			delete(r.waited, id)
		}
	}
}

// timedAs returns the test whose time includes that of id.
func (r *report) timedAs(id testID) testID {
	for !id.isTopLevel() && !r.isParallel[id] {
		id.name = path.Dir(id.name)
	}
	return id
}

func (r *report) print(out io.Writer) {
	if len(r.timings) == 0 {
		return
	}
	slices.SortStableFunc(r.timings, func(a, b timing) int { return cmp.Compare(b.seconds, a.seconds) })
	fmt.Fprintln(out, "slowest tests:")
	for _, t := range r.timings[:min(listedTests, len(r.timings))] {
		fmt.Fprintf(out, "%7.1f s  %s %s\n", t.seconds, t.pkg, t.name)
	}
	fmt.Fprintf(out, "%d passed, %d failed, %d skipped\n", r.results["pass"], r.results["fail"], r.results["skip"])
}
