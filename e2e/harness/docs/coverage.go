package docs

import (
	"go/ast"
	"go/parser"
	"go/token"
	"path/filepath"
	"slices"
	"sync"
	"testing"

	"github.com/rollcall-fleet/rollcall/e2e/harness/must"
)

// AssertCovered fails the test unless the map assigns an existing test to each command of a page, and lists no other
// command.
func AssertCovered(t *testing.T, page string, lines []string, by map[string]string) {
	t.Helper()
	tests := must.Get(testNames())(t)
	for _, line := range lines {
		if by[line] == "" {
			t.Errorf("%s has a command that is not assigned to a test:\n%s", page, line)
		}
	}
	for command, test := range by {
		if !slices.Contains(lines, command) {
			t.Errorf("a test is assigned to a command that is no longer in %s:\n%s", page, command)
		}
		if !tests[test] {
			t.Errorf("%s is not an end-to-end test", test)
		}
	}
}

// AssertCoveredByPrefix fails the test unless every command of the page begins with one of the prefixes. Each prefix
// maps to the test that runs such commands.
func AssertCoveredByPrefix(t *testing.T, page string, tests map[string]string) {
	t.Helper()
	by := make(map[string]string)
	for prefix, test := range tests {
		for _, line := range CommandsStarting(t, page, prefix) {
			by[line] = test
		}
	}
	AssertCovered(t, page, Commands(t, page), by)
}

// testNames returns the functions in the test files of all topics.
var testNames = sync.OnceValues(func() (map[string]bool, error) {
	names := make(map[string]bool)
	files, err := filepath.Glob("e2e/*/*_test.go")
	if err != nil {
		return nil, err
	}
	for _, file := range files {
		parsed, err := parser.ParseFile(token.NewFileSet(), file, nil, 0)
		if err != nil {
			return nil, err
		}
		for _, decl := range parsed.Decls {
			if f, ok := decl.(*ast.FuncDecl); ok {
				names[f.Name.Name] = true
			}
		}
	}
	return names, nil
})
