package containers

import (
	"errors"
	"fmt"
	"os/exec"
	"strings"
	"testing"

	"github.com/rollcall-fleet/rollcall/e2e/harness"
	"github.com/rollcall-fleet/rollcall/e2e/harness/docs"
)

// The test's ssh function prints its arguments, and exits with the given code for the first machine.
func TestManualsLoopSucceedsOnlyIfEveryMachineWasUpdated(t *testing.T) {
	harness.Parallel(t)
	for _, tt := range []struct{ firstCode, wantCode, wantMachines int }{
		{0, 0, 2},
		{5, 0, 2}, // A WebSocket was still open.
		{1, 1, 1},
		{2, 2, 1},
		{255, 255, 1}, // ssh could not connect.
	} {
		script := fmt.Sprintf(`next=%d; ssh() { echo "$@"; result=$next; next=0; return $result; }`, tt.firstCode) +
			"\n" + docs.CodeBlockWith(t, docs.ContainersPage, "sh", "ssh ")
		for _, flags := range []string{"-c", "-ec"} {
			output, err := exec.CommandContext(t.Context(), "sh", flags, script).Output()
			code := 0
			if exit, ok := errors.AsType[*exec.ExitError](err); ok {
				code = exit.ExitCode()
			}
			if code != tt.wantCode || strings.Count(string(output), "-tt 10.0.0.") != tt.wantMachines {
				t.Errorf("%+v: sh %s exits with %d after:\n%s", tt, flags, code, output)
			}
		}
	}
}
