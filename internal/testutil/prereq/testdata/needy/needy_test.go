package needy

import (
	"testing"

	"github.com/rollcall-fleet/rollcall/internal/testutil/prereq"
)

func TestNeedsAProgram(t *testing.T) {
	prereq.Program(t, "no-such-program", "its-package")
	t.Error("the test ran without its program")
}
