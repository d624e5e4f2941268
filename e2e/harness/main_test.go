package harness

import (
	"testing"

	"github.com/rollcall-fleet/rollcall/internal/testutil/prereq"
)

func TestEnvoyAndPythonAreInstalled(t *testing.T) {
	if _, err := findTools(); err != nil {
		prereq.Missing(t, "%v", err)
	}
}
