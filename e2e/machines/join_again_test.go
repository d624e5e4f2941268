package machines

import (
	"testing"

	"github.com/rollcall-fleet/rollcall/e2e/harness"
	"github.com/rollcall-fleet/rollcall/e2e/harness/lan"
)

func TestJoiningAgainSucceedsOnlyIfItWouldChangeNothing(t *testing.T) {
	harness.Parallel(t)
	const first, web, other = "10.0.0.5", "10.0.0.7", "10.0.0.8"
	j := lan.New(t, first, web, other)
	server := j.StartFirstServer(first, "rollcall eds --ip "+first)
	join := j.Script(first, "rollcall invite") + " --name web --zone a"
	j.Script(web, join)
	j.RequireResult(web, join, "Nothing needed to be changed", "exit code 0")
	j.RequireResult(web, join+" --zone b", "another --region or --zone", "exit code 1")
	j.RequireResult(web, join+" --name shop", "has joined a fleet already", "exit code 1")
	j.RequireResult(web, j.Script(first, "rollcall invite --role operator"), "has joined a fleet already", "exit code 1")

	unused := j.Script(first, "rollcall invite")
	j.RequireResult(web, unused, "Nothing needed to be changed", "exit code 0")
	j.Script(other, unused+" --name 'my host'") // The server drops the space.
	j.RequireResult(other, unused+" --name 'my host'", "Nothing needed to be changed", "exit code 0")
	j.Script(first, "rollcall machines revoke myhost")
	j.RequireResult(other, unused, "revoked", "exit code 1")

	server.Kill()
	j.RequireResult(web, join, "no answer", "exit code 1")
}
