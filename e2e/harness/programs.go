package harness

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"testing"
	"time"

	"github.com/rollcall-fleet/rollcall/e2e/harness/binaries"
	"github.com/rollcall-fleet/rollcall/e2e/harness/must"
	"github.com/rollcall-fleet/rollcall/internal/testutil/prereq"
)

// GoBuild installs the Go program in the directory source, which may be in a module of its own. The output is a file or
// an existing directory. The program is compiled once for all tests.
func GoBuild(t *testing.T, source, output string) {
	t.Helper()
	binary := must.Get(Fixtures.GoProgram(t.Context(), source))(t)
	// Another process writes the copy, so that no child of this one inherits it while it is open. See WriteScript.
	if out, err := exec.CommandContext(t.Context(), "install", binary, output).CombinedOutput(); err != nil {
		t.Fatalf("install %s: %v\n%s", source, err, out)
	}
}

// WrapBinary returns a script that runs a line of shell and then becomes the binary. Use it to set a variable for one
// fleet, because parallel tests cannot call t.Setenv.
func WrapBinary(t *testing.T, binary, line string) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "rollcall")
	must.NoError(t, WriteScript(path, fmt.Appendf(nil, "#!/bin/sh\n%s\nexec %s \"$@\"\n", line, binary)))
	return path
}

// BinaryWithClock returns a rollcall with a wall clock of its own, and a function that sets the clock's offset in
// seconds, such as "+3600".
func BinaryWithClock(t *testing.T) (path string, set func(seconds string)) {
	t.Helper()
	built := must.Get(Fixtures.RollcallWithClock(t.Context()))(t)
	clock := filepath.Join(t.TempDir(), "clock")
	set = func(seconds string) {
		must.NoError(t, os.WriteFile(clock, []byte(seconds), 0o600))
		time.Sleep(100 * time.Millisecond) // The binary rereads the file every 20 ms and does not report when it has.
	}
	set("+0")
	return WrapBinary(t, built, "export "+binaries.ClockVariable+"="+clock), set
}

// FetchCondaBinary returns the path of a program from conda-forge. The package fixtures has its version.
func FetchCondaBinary(t *testing.T, name string) string {
	t.Helper()
	path, err := Fixtures.CondaProgram(t.Context(), name)
	if err != nil {
		prereq.Missing(t, "this test needs %s: install micromamba, which fetches it (%v)", name, err)
	}
	return path
}

// InstallFrameworks installs the web frameworks that examples/programs uses, and returns the environment
// that finds them.
func InstallFrameworks(t *testing.T) (env []string) {
	t.Helper()
	python := must.Get(Fixtures.PythonPackages(t.Context(), "e2e/testdata/frameworks/requirements.txt"))(t)
	node := must.Get(Fixtures.NodeModules(t.Context(), "e2e/testdata/frameworks"))(t)
	return []string{
		"PYTHONPATH=" + python, "NODE_PATH=" + node,
		"PATH=" + filepath.Dir(Binary) + ":" + filepath.Join(python, "bin") + ":" + os.Getenv("PATH"),
	}
}
