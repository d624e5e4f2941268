package e2e

import (
	"flag"
	"reflect"
	"runtime"
	"strings"
	"testing"

	"github.com/rollcall-fleet/rollcall/internal/testutil/prereq"
)

// smokeTests are the end-to-end tests that make test and a plain go test run. All others run in make test-all, or when
// -run selects them.
//
// A smoke test needs only Envoy and Python, runs without root, and passes while other packages are being tested.
var smokeTests = []func(*testing.T){}

// isSmokeRun reports whether only the smoke tests should run: this is not a full run, and -run selects no other tests.
func isSmokeRun() bool {
	return !prereq.IsFullRun() && flag.Lookup("test.run").Value.String() == ""
}

// smokePattern returns the value of -run that selects the smoke tests.
func smokePattern() string {
	var names []string
	for _, test := range smokeTests {
		qualified := runtime.FuncForPC(reflect.ValueOf(test).Pointer()).Name()
		names = append(names, qualified[strings.LastIndex(qualified, ".")+1:])
	}
	return "^(" + strings.Join(names, "|") + ")$"
}
