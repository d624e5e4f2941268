package prereq_test

import (
	"fmt"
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
	r := &recorder{TB: t}
	prereq.Program(r, "no-such-program", "its-package")
	if r.failed != "" || !strings.Contains(r.skipped, "install the Debian package its-package") {
		t.Errorf("skipped with %q and failed with %q, want a skip that names the package", r.skipped, r.failed)
	}
}

func TestMissingProgramFailsAFullRun(t *testing.T) {
	t.Setenv(prereq.FullRunVariable, "1")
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
