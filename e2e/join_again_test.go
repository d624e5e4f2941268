package e2e

import "testing"

func TestJoiningAgainSucceedsOnlyIfItWouldChangeNothing(t *testing.T) {
	t.Parallel()
	const first, web, other = "10.0.0.5", "10.0.0.7", "10.0.0.8"
	j := joinHosts{newReadmeHosts(t, first, web, other)}
	server := j.startFirstServer(first, "rollcall eds --ip "+first)
	join := j.script(first, "rollcall invite") + " --name web --zone a"
	j.script(web, join)
	j.expectOutput(web, join, "Nothing needed to be changed", "exit code 0")
	j.expectOutput(web, join+" --zone b", "another --region or --zone", "exit code 1")
	j.expectOutput(web, join+" --name shop", "has joined a fleet already", "exit code 1")
	j.expectOutput(web, j.script(first, "rollcall invite --role operator"), "has joined a fleet already", "exit code 1")

	unused := j.script(first, "rollcall invite")
	j.expectOutput(web, unused, "Nothing needed to be changed", "exit code 0")
	j.script(other, unused+" --name 'my host'") // The server drops the space.
	j.expectOutput(other, unused+" --name 'my host'", "Nothing needed to be changed", "exit code 0")
	j.script(first, "rollcall machines revoke myhost")
	j.expectOutput(other, unused, "revoked", "exit code 1")

	server.Kill()
	j.expectOutput(web, join, "no answer", "exit code 1")
}
