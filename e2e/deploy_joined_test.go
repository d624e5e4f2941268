package e2e

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/rollcall-fleet/rollcall/internal/localfleet"
	"github.com/rollcall-fleet/rollcall/internal/testutil/prereq"
)

// startFirstServer runs a command that starts an EDS server with --ip, and waits until its own machine has joined.
func (j joinHosts) startFirstServer(host, line string) *localfleet.Process {
	j.t.Helper()
	server := j.startOn(host, line)
	must(j.t, 0, server.Await(testContext(j.t, waitTimeout), func(context.Context) error {
		_, err := os.Stat(filepath.Join(j.folder(host), "machine.yaml"))
		return err
	}))
	return server
}

// tryScript runs shell commands of the manual on a host and returns their standard output. It replaces the manual's
// addresses and machine directory with those of the test.
func (j joinHosts) tryScript(ctx context.Context, host, script string) (string, error) {
	j.t.Helper()
	dir := j.t.TempDir()
	file, stdout := filepath.Join(dir, "script"), filepath.Join(dir, "stdout")
	script = strings.ReplaceAll(j.renames.Replace(script), "/etc/rollcall/machine", j.folder(host))
	must(j.t, 0, os.WriteFile(file, []byte("exec >"+stdout+"\n"+script+"\n"), 0o600))
	p := j.startOn(host, "sh -e "+file)
	if err := p.Wait(ctx); err != nil {
		return "", fmt.Errorf("run %s: %w\n%s", script, err, p.Tail(25))
	}
	out, err := os.ReadFile(stdout)
	return strings.TrimSpace(string(out)), err
}

// script is like tryScript, but fails the test if a command fails.
func (j joinHosts) script(host, script string) string {
	j.t.Helper()
	return mustFunc(j.tryScript(testContext(j.t, waitTimeout), host, script))(j.t)
}

// awaitOutput repeats a script until its output contains want.
func (j joinHosts) awaitOutput(host, script, want string) {
	j.t.Helper()
	must(j.t, 0, localfleet.Eventually(testContext(j.t, waitTimeout), func(ctx context.Context) error {
		out, err := j.tryScript(ctx, host, script)
		if err == nil && !strings.Contains(out, j.renames.Replace(want)) {
			err = errors.New(script + " printed\n" + out + "\nwant " + want)
		}
		return err
	}))
}

func TestCurlCallsTheAPIFromAJoinedMachine(t *testing.T) {
	t.Parallel()
	prereq.Program(t, "curl", "curl")
	const server, web = "10.0.0.5", "10.0.0.7"
	j := joinHosts{newReadmeHosts(t, server, web)}
	j.startFirstServer(server, "rollcall eds --ip "+server)
	j.script(web, j.script(server, "rollcall invite"))
	j.startOn(web, "rollcall upstream -p 8081")

	define := codeBlockWith(t, machinesReference, "sh", "api()") + "\n"
	read := define + commandsStarting(t, machinesReference, "api https")[0]
	drain := define + commandsStarting(t, machinesReference, "api -X PATCH")[0]
	j.awaitOutput(web, read, `"served":true`)
	if out := j.script(web, drain); !strings.Contains(out, `"status":403`) {
		t.Errorf("a machine with the role upstream got %s, want status 403", out)
	}
	j.script(server, drain)
	j.awaitOutput(server, read, `"served":false`)
}

// awaitPrinted repeats a command that changes nothing until its output matches what the page shows.
func (j joinHosts) awaitPrinted(host string, want printedOutput) {
	j.t.Helper()
	must(j.t, 0, localfleet.Eventually(testContext(j.t, waitTimeout), func(ctx context.Context) error {
		out, err := j.tryScript(ctx, host, want.command)
		if err != nil {
			return err
		}
		return want.compare(out)
	}))
}
