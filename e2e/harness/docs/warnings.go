package docs

import (
	"strings"
	"testing"
)

// AssertNoWarning fails the test if a command of the manual has printed a warning, because examples must be safe to
// copy. output must include standard error.
func AssertNoWarning(t *testing.T, command, output string) {
	t.Helper()
	if strings.Contains(output, "rollcall: warning: ") {
		t.Errorf("the manual's command %q prints a warning:\n%s", command, output)
	}
}
