// Command slowtests reads the events of go test -json, and prints the slowest tests and the number of tests. With
// -output, it prints the tests' output instead, for make test.
//
// The time that Go reports for an end-to-end test is mostly the wait for its turn. The harness records each wait in the
// attribute "waited", and this command subtracts it.
package main

import (
	"cmp"
	"encoding/json"
	"flag"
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

// event has the fields of test2json's output that this command needs.
type event struct {
	Action, Package, Test string
	Output                string
	Key, Value            string  // The attribute of the action "attr".
	Elapsed               float64 // In seconds.
}

func (e event) isResult() bool { return e.Action == "pass" || e.Action == "fail" || e.Action == "skip" }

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

	running        map[testID]bool // The top-level tests that have no result yet.
	hasFailedTest  map[string]bool // By package.
	brokenPackages int             // The number of packages that failed without a failed test, as after a build error.
}

func main() {
	wantsOutput := flag.Bool("output", false, "print the output of the tests instead of the report")
	isVerbose := flag.Bool("v", false, "with -output, include the tests that pass")
	flag.Parse()
	var err error
	if *wantsOutput {
		err = printOutput(os.Stdin, os.Stdout, *isVerbose)
	} else {
		err = printReport(os.Stdin, os.Stdout)
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, "slowtests:", err)
		os.Exit(1)
	}
}

func readEvents(in io.Reader, add func(event)) error {
	for decoder := json.NewDecoder(in); decoder.More(); {
		var e event
		if err := decoder.Decode(&e); err != nil {
			return fmt.Errorf("read the output of go test -json: %w", err)
		}
		add(e)
	}
	return nil
}

func printReport(in io.Reader, out io.Writer) error {
	r := report{
		isParallel: map[testID]bool{}, waited: map[testID]time.Duration{}, results: map[string]int{},
		running: map[testID]bool{}, hasFailedTest: map[string]bool{},
	}
	if err := readEvents(in, r.add); err != nil {
		return err
	}
	r.print(out)
	return nil
}

func (r *report) add(e event) {
	id := testID{strings.TrimPrefix(e.Package, modulePrefix), e.Test}
	if e.Test == "" {
		if e.Action == "fail" {
			r.addFailedPackage(id.pkg)
		}
		return
	}
	switch e.Action {
	case "run":
		if id.isTopLevel() {
			r.running[id] = true
		}
	case "pause":
		r.isParallel[id] = true
	case "attr":
		if waited, err := time.ParseDuration(e.Value); e.Key == "waited" && err == nil {
			r.waited[r.timedAs(id)] += waited
		}
	case "pass", "fail", "skip":
		if id.isTopLevel() {
			r.count(id, e.Action)
		}
		if r.timedAs(id) == id {
			r.timings = append(r.timings, timing{id, e.Elapsed - r.waited[id].Seconds()})
			delete(r.waited, id)
		}
	}
}

func (r *report) count(id testID, result string) {
	r.results[result]++
	delete(r.running, id)
	if result == "fail" {
		r.hasFailedTest[id.pkg] = true
	}
}

// addFailedPackage counts the package's unfinished tests as failed, because Go reports no result for the tests that a
// timeout or a crash has interrupted.
func (r *report) addFailedPackage(pkg string) {
	for id := range r.running {
		if id.pkg == pkg {
			r.count(id, "fail")
		}
	}
	if !r.hasFailedTest[pkg] {
		r.brokenPackages++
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
	if len(r.results) == 0 && r.brokenPackages == 0 {
		return
	}
	slices.SortStableFunc(r.timings, func(a, b timing) int { return cmp.Compare(b.seconds, a.seconds) })
	fmt.Fprintln(out, "slowest tests:")
	for _, t := range r.timings[:min(listedTests, len(r.timings))] {
		fmt.Fprintf(out, "%7.1f s  %s %s\n", t.seconds, t.pkg, t.name)
	}
	fmt.Fprintf(out, "%d passed, %d failed, %d skipped", r.results["pass"], r.results["fail"], r.results["skip"])
	if r.brokenPackages > 0 {
		fmt.Fprintf(out, "; packages that failed outside a test: %d", r.brokenPackages)
	}
	fmt.Fprintln(out)
}
