package e2e

import (
	"os"
	"path/filepath"
	"sync"
	"testing"
	"time"

	"github.com/rollcall-fleet/rollcall/internal/localfleet"
	"github.com/rollcall-fleet/rollcall/internal/testutil/prereq"
)

// defaultPorts is held by the test that uses rollcall's default ports.
var defaultPorts sync.Mutex

// acquireDefaultPorts waits until no other test uses rollcall's default ports, and requires that no other process does.
func acquireDefaultPorts(t *testing.T) localfleet.Addresses {
	t.Helper()
	t.Parallel()
	defaultPorts.Lock()
	t.Cleanup(defaultPorts.Unlock)
	startQueue.begin(t) // it has waited, and others wait for it
	a := localfleet.DefaultAddresses()
	err := a.CheckFree()
	for end := time.Now().Add(waitTimeout); err != nil && time.Now().Before(end); err = a.CheckFree() {
		time.Sleep(50 * time.Millisecond) // This paces the poll while an earlier test's Envoy exits.
	}
	if err != nil {
		prereq.Missing(t, "this test needs rollcall's default ports; stop the process that uses them: %v", err)
	}
	return a
}

// terminal runs command lines as typed in a shell. It has a home directory of its own, which is
// also the working directory, with rollcall in the PATH.
func terminal(t *testing.T, home, line string) *localfleet.Process {
	t.Helper()
	p := mustFunc(localfleet.Start(localfleet.Command{
		Name: line, Path: "/bin/sh", Args: []string{"-c", "exec " + line}, Dir: home,
		Env: []string{
			"HOME=" + home, "TMPDIR=" + home, "XDG_STATE_HOME=", "ENVOY=" + envoyPath,
			"PATH=" + filepath.Dir(binary) + ":" + os.Getenv("PATH"),
		},
		LogFile: mustFunc(logFile())(t),
	}))(t)
	t.Cleanup(func() {
		p.Kill()
		if t.Failed() {
			t.Logf("the last lines of %s:\n%s", line, p.Tail(25))
		}
		os.Remove(p.LogFile)
	})
	return p
}

// logFile creates an empty file for one process.
func logFile() (string, error) {
	f, err := os.CreateTemp(filepath.Dir(binary), "terminal-*.log")
	if err != nil {
		return "", err
	}
	return f.Name(), f.Close()
}
