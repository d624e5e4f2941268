package manual

import (
	"strings"
	"testing"

	"github.com/rollcall-fleet/rollcall/e2e/harness"
	"github.com/rollcall-fleet/rollcall/e2e/harness/docs"
	"github.com/rollcall-fleet/rollcall/e2e/harness/lan"
	"github.com/rollcall-fleet/rollcall/internal/testutil/prereq"
)

func TestCurlCallsTheAPIFromAJoinedMachine(t *testing.T) {
	harness.Parallel(t)
	prereq.Program(t, "curl", "curl")
	const server, web = "10.0.0.5", "10.0.0.7"
	j := lan.New(t, server, web)
	j.StartFirstServer(server, "rollcall eds --ip "+server)
	j.Script(web, j.Script(server, "rollcall invite"))
	j.StartOn(web, "rollcall upstream -p 8081")

	define := docs.CodeBlockWith(t, docs.MachinesPage, "sh", "api()") + "\n"
	read := define + docs.Command(t, docs.MachinesPage, "api https")
	drain := define + docs.Command(t, docs.MachinesPage, "api -X PATCH")
	j.AwaitOutput(web, read, `"served":true`)
	if out := j.Script(web, drain); !strings.Contains(out, `"status":403`) {
		t.Errorf("a machine with the role upstream got %s, want status 403", out)
	}
	j.Script(server, drain)
	j.AwaitOutput(server, read, `"served":false`)
}
