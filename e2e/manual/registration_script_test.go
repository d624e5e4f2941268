package manual

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/rollcall-fleet/rollcall/e2e/harness"
	"github.com/rollcall-fleet/rollcall/e2e/harness/docs"
	"github.com/rollcall-fleet/rollcall/e2e/harness/must"
	"github.com/rollcall-fleet/rollcall/internal/testutil/prereq"
)

func TestRegistrationScriptPassesOnlyIfTheServiceRegisters(t *testing.T) {
	harness.Parallel(t)
	prereq.Program(t, "curl", "curl")
	prereq.Program(t, "jq", "jq")
	harness.AcquireDefaultPorts(t)
	run := func(script, service string, code int) {
		t.Helper()
		home := t.TempDir()
		must.NoError(t, os.WriteFile(filepath.Join(home, "registers"), []byte(script), 0o600))
		p := harness.Terminal(t, home, "bash registers "+service+" rollcall upstream -p 8081")
		t.Cleanup(func() { harness.KillGroup(p) })
		harness.AwaitExit(t, p, code)
	}

	script := docs.CodeBlockWith(t, docs.ApplicationsPage, "bash", "./registers")
	run(script, "myservice", 0)
	const timedOut = 124
	run(strings.Replace(script, "timeout 30 ", "timeout 3 ", 1), "my-service", timedOut)
}
