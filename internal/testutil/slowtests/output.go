package main

import (
	"fmt"
	"io"
	"strings"
)

// printer turns events back into the output of go test, without the lines about packages that have no tests. Like go
// test, it prints each package in one piece.
type printer struct {
	out       io.Writer
	isVerbose bool
	lines     map[string][]*event // The output of each package that is still running.
	byTest    map[testID][]*event // The part of lines that belongs to a test's current run.
}

func printOutput(in io.Reader, out io.Writer, isVerbose bool) error {
	p := printer{out: out, isVerbose: isVerbose, lines: map[string][]*event{}, byTest: map[testID][]*event{}}
	err := readEvents(in, p.add)
	for pkg := range p.lines { // Packages are left only if go test was interrupted.
		p.print(p.lines[pkg])
	}
	return err
}

func (p *printer) add(e event) {
	switch {
	case e.Action == "build-output":
		fmt.Fprint(p.out, e.Output)
	case e.Action == "output":
		p.addLine(&e)
	case e.Test == "" && e.isResult():
		p.finishPackage(e)
	}
}

// addLine saves a line, and erases a test's output once the test has passed or was skipped. It goes by the line that says
// so, because Go can attribute a later panic to the same test before it sends the event with the result.
func (p *printer) addLine(e *event) {
	p.lines[e.Package] = append(p.lines[e.Package], e)
	if e.Test == "" || p.isVerbose {
		return
	}
	id := testID{e.Package, e.Test}
	p.byTest[id] = append(p.byTest[id], e)
	switch result, _, _ := strings.Cut(strings.TrimSpace(e.Output), ": "+e.Test+" ("); result {
	case "--- PASS", "--- SKIP":
		for _, line := range p.byTest[id] {
			line.Output = ""
		}
		delete(p.byTest, id)
	case "--- FAIL":
		delete(p.byTest, id)
	}
}

func (p *printer) finishPackage(e event) {
	lines := p.lines[e.Package]
	delete(p.lines, e.Package)
	switch {
	case e.Action == "skip": // The package has no test files.
	case e.Action == "pass" && !p.isVerbose:
		p.print(lines[max(0, len(lines)-1):]) // The last line starts with "ok".
	default:
		p.print(lines)
	}
}

// print restores the lines that separate the output of parallel tests, which go test -json leaves out.
func (p *printer) print(lines []*event) {
	var text strings.Builder
	var previousTest string
	for _, line := range lines {
		if line.Output == "" {
			continue
		}
		hasTestName := strings.HasPrefix(line.Output, "=== ") || strings.HasPrefix(line.Output, "--- ")
		if line.Test != "" && line.Test != previousTest && !hasTestName {
			fmt.Fprintln(&text, "=== NAME ", line.Test)
		}
		text.WriteString(line.Output)
		previousTest = line.Test
	}
	fmt.Fprint(p.out, text.String())
}
