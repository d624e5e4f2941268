package lan

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/rollcall-fleet/rollcall/e2e/harness"
	"github.com/rollcall-fleet/rollcall/e2e/harness/docs"
	"github.com/rollcall-fleet/rollcall/e2e/harness/must"
	"github.com/rollcall-fleet/rollcall/internal/localfleet"
)

// StartOn starts a command line on a machine. The machines share the rest of the home directory, as if the user had
// copied its files to each of them.
func (m *Machines) StartOn(host, line string) *localfleet.Process {
	m.T.Helper()
	program, args := m.Network.Command(m.Index[host], "", "")
	own := "env XDG_STATE_HOME=" + filepath.Join(m.Home, host) + " ROLLCALL_JOINED=" + m.JoinedDir(host)
	words := slices.Concat([]string{program}, args, []string{own, m.Renames.Replace(m.addTwinFlag(line))})
	return harness.Terminal(m.T, m.Home, strings.Join(words, " "))
}

// TryScript runs shell commands of the manual on a host and returns their standard output. It replaces the manual's
// addresses and machine directory with those of the test.
func (m *Machines) TryScript(ctx context.Context, host, script string) (string, error) {
	m.T.Helper()
	dir := m.T.TempDir()
	file, stdout := filepath.Join(dir, "script"), filepath.Join(dir, "stdout")
	script = strings.ReplaceAll(m.Renames.Replace(script), "/etc/rollcall/machine", m.JoinedDir(host))
	must.NoError(m.T, os.WriteFile(file, []byte("exec >"+stdout+"\n"+script+"\n"), 0o600))
	p := m.StartOn(host, "sh -e "+file)
	if err := p.Wait(ctx); err != nil {
		return "", fmt.Errorf("run %s: %w\n%s", script, err, p.Tail(25))
	}
	out, err := os.ReadFile(stdout)
	return strings.TrimSpace(string(out)), err
}

// Script is like TryScript, but fails the test if a command fails.
func (m *Machines) Script(host, script string) string {
	m.T.Helper()
	return must.Get(m.TryScript(harness.Context(m.T), host, script))(m.T)
}

// AssertOutput runs a script that must succeed, and checks that its standard output has each of the wanted texts.
func (m *Machines) AssertOutput(host, script string, wanted ...string) {
	m.T.Helper()
	out := m.Script(host, script)
	for _, want := range wanted {
		if !strings.Contains(out, m.Renames.Replace(want)) {
			m.T.Errorf("%s printed\n%s\nwant %s", script, out, want)
		}
	}
}

// RequireResult runs a script once, and checks that its output, including standard error, has each of the wanted texts.
// The script's exit code is appended as "exit code N".
func (m *Machines) RequireResult(host, script string, wants ...string) string {
	m.T.Helper()
	out := m.Script(host, "code=0; ("+script+"\n) 2>&1 || code=$?; echo exit code $code")
	for _, want := range wants {
		if !strings.Contains(out, want) {
			m.T.Fatalf("%s printed\n%s\nwant %q", script, out, want)
		}
	}
	return out
}

// AwaitOutput repeats a script until its output contains want.
func (m *Machines) AwaitOutput(host, script, want string) {
	m.T.Helper()
	harness.Eventually(m.T, harness.Paced(func(ctx context.Context) error {
		out, err := m.TryScript(ctx, host, script)
		if err == nil && !strings.Contains(out, m.Renames.Replace(want)) {
			err = errors.New(script + " printed\n" + out + "\nwant " + want)
		}
		return err
	}))
}

// AwaitPrinted repeats a command that changes nothing until its output matches what the page shows.
func (m *Machines) AwaitPrinted(host string, want docs.Output) {
	m.T.Helper()
	harness.Eventually(m.T, func(ctx context.Context) error {
		out, err := m.TryScript(ctx, host, want.Command)
		if err != nil {
			return err
		}
		return want.Compare(out)
	})
}

// ManualCommand is like docs.Command, but returns the command with the addresses used here.
func (m *Machines) ManualCommand(page, prefix string) string {
	m.T.Helper()
	return m.Renames.Replace(docs.Command(m.T, page, prefix))
}

// RunBackupPageCommand runs the command of the page that starts with prefix, on the host's own data directory. It
// returns the command and its output as the page would show them.
func (m *Machines) RunBackupPageCommand(host, prefix string) (command, output string) {
	m.T.Helper()
	const packaged = "/var/lib/rollcall"
	command = docs.Command(m.T, docs.BackupPage, prefix)
	output = m.Script(host, strings.ReplaceAll(command, packaged, "$XDG_STATE_HOME/rollcall"))
	return command, strings.ReplaceAll(output, m.DataDir(host), packaged)
}

const (
	// CurlAsMachine calls the API with the certificate of the machine that it runs on.
	CurlAsMachine = `curl -sS --noproxy '*' --cacert "$ROLLCALL_JOINED/ca.pem" --cert "$ROLLCALL_JOINED/machine.pem" ` +
		`--key "$ROLLCALL_JOINED/machine-key.pem" `
	// PrintStatus succeeds even if there are problems.
	PrintStatus = "rollcall status || test $? = 5"
)
