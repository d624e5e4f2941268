package docs

import (
	"regexp"
	"strings"
	"testing"
)

// NoTurnWarning begins the warning of a write that could not wait for the other EDS servers.
const NoTurnWarning = "this change was not checked against recent changes at other EDS servers"

// withoutTurnWarnings removes each NoTurnWarning, because it depends on the machine's load and not on the command.
func withoutTurnWarnings(output string) string {
	return regexp.MustCompile("(?m)^.*"+NoTurnWarning+".*\n?").ReplaceAllString(output, "")
}

// AssertNoWarning fails the test if a command of the manual has printed a warning, because examples must be safe to
// copy. output must include standard error.
func AssertNoWarning(t *testing.T, command, output string) {
	t.Helper()
	if strings.Contains(withoutTurnWarnings(output), "rollcall: warning: ") {
		t.Errorf("the manual's command %q prints a warning:\n%s", command, output)
	}
}
