package prereq_test

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/rollcall-fleet/rollcall/internal/testutil/prereq"
)

// recorder records how a test would have ended.
type recorder struct {
	testing.TB
	skipped, failed string
}

func (r *recorder) Skip(args ...any)                 { r.skipped = fmt.Sprint(args...) }
func (r *recorder) Skipf(format string, args ...any) { r.skipped = fmt.Sprintf(format, args...) }
func (r *recorder) Fatal(args ...any)                { r.failed = fmt.Sprint(args...) }

func TestMissingProgramSkipsAndSaysWhatToInstall(t *testing.T) {
	t.Setenv(prereq.FullRunVariable, "")
	t.Setenv(prereq.SkipLogVariable, "")
	r := &recorder{TB: t}
	prereq.Program(r, "no-such-program", "its-package")
	if r.failed != "" || !strings.Contains(r.skipped, "install the Debian package its-package") {
		t.Errorf("skipped with %q and failed with %q, want a skip that names the package", r.skipped, r.failed)
	}
}

func TestMissingProgramFailsAFullRun(t *testing.T) {
	t.Setenv(prereq.FullRunVariable, "1")
	t.Setenv(prereq.SkipLogVariable, "")
	r := &recorder{TB: t}
	prereq.Program(r, "no-such-program", "its-package")
	if !strings.Contains(r.failed, "install the Debian package its-package") {
		t.Errorf("failed with %q, want a failure that names the package", r.failed)
	}
}

func TestInstalledProgramIsUsedUnlessTheRunIsShort(t *testing.T) {
	r := &recorder{TB: t}
	path := prereq.Program(r, "sh", "dash")
	if r.failed != "" || (r.skipped != "") != testing.Short() || !strings.HasSuffix(path, "/sh") {
		t.Errorf("got the path %q, skipped with %q and failed with %q", path, r.skipped, r.failed)
	}
}

// The package in testdata needs the race detector, and has a test whose program is missing.
func TestScriptsOfMakeCheckPassWithoutPrerequisitesAndSayWhatTheySkipped(t *testing.T) {
	prereq.Program(t, "bash", "bash")
	const root = "../../.."
	for _, script := range []string{"packages.sh", "common.sh"} { // This makes Go discard a cached result when they change.
		if _, err := os.Stat(filepath.Join(root, "scripts/test", script)); err != nil {
			t.Fatal(err)
		}
	}
	cmd := exec.CommandContext(t.Context(), "bash", "-ec",
		". scripts/test/common.sh; scripts/test/packages.sh ./internal/testutil/prereq/testdata/needy; report_skips")
	cmd.Dir = root
	cmd.Env = append(os.Environ(), prereq.SkipLogVariable+"="+filepath.Join(t.TempDir(), "skipped"),
		"CGO_ENABLED=1", "CC=no-such-compiler", "ARGS=", "TEST_EVENTS_DIR=")
	out, err := cmd.CombinedOutput()
	if err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	for _, want := range []string{"its-package", "TestNeedsAProgram", "the race detector needs a C compiler"} {
		if !strings.Contains(string(out), want) {
			t.Errorf("%q is not in\n%s", want, out)
		}
	}
}
