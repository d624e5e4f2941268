package e2e

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/rollcall-fleet/rollcall/internal/localfleet"
)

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
