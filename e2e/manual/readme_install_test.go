package manual

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/rollcall-fleet/rollcall/e2e/harness"
	"github.com/rollcall-fleet/rollcall/e2e/harness/docs"
	"github.com/rollcall-fleet/rollcall/e2e/harness/must"
)

func TestReadmeInstallReusesTheBuildAndSurvivesAFailedDownload(t *testing.T) {
	harness.Parallel(t)
	// With -v, Go prints each package that it compiles. This also replaces the build flags that the harness has set.
	const verbose = "GOFLAGS=-v"
	runInCheckout(t, "make build BIN="+t.TempDir(), verbose)
	bin := t.TempDir()
	// The download refuses a cache with a relative path.
	output := runInCheckout(t, docs.Command(t, docs.Readme, "make install")+" GOBIN="+bin, verbose, "ROLLCALL_CACHE=relative")

	assertBothBinariesWork(t, bin)
	harness.AssertContains(t, output, "warning: rollcall is installed, but the download of Envoy failed", `export PATH="`+bin+`:$PATH"`)
	for line := range strings.Lines(output) {
		isPackage := !strings.Contains(line, " ")
		isCommand := strings.HasSuffix(line, "/cmd/rollcall\n") || strings.HasSuffix(line, "/cmd/rollcall-eds\n")
		if isPackage && !isCommand {
			t.Fatalf("packages were compiled again:\n%s", output)
		}
	}
}

func TestReleaseGoInstallWorks(t *testing.T) {
	harness.Parallel(t)
	bin := t.TempDir()
	runInCheckout(t, "go install ./cmd/...", "GOBIN="+bin)
	assertBothBinariesWork(t, bin)
}

// runInCheckout runs a command line with additional environment variables, and returns its output.
func runInCheckout(t *testing.T, line string, env ...string) string {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), "sh", "-c", line)
	cmd.Env = append(os.Environ(), env...)
	out, err := cmd.CombinedOutput()
	if err != nil {
		t.Fatalf("%s: %v\n%s", line, err, out)
	}
	return string(out)
}

func assertBothBinariesWork(t *testing.T, bin string) {
	t.Helper()
	if installed := must.Get(os.ReadDir(bin))(t); len(installed) != 2 {
		t.Errorf("the README promises two binaries, but the command installed %v", installed)
	}
	for _, command := range []string{"version", "eds"} { // The second command is in rollcall-eds.
		help := exec.CommandContext(t.Context(), filepath.Join(bin, "rollcall"), command, "--help")
		if out, err := help.CombinedOutput(); err != nil {
			t.Errorf("%s: %v\n%s", command, err, out)
		}
	}
}
