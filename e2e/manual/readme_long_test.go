package manual

import (
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/rollcall-fleet/rollcall/e2e/harness"
	"github.com/rollcall-fleet/rollcall/e2e/harness/must"
)

func TestReleaseReadmePageInstallsWithGo(t *testing.T) {
	harness.Parallel(t)
	bin := t.TempDir()
	install := exec.CommandContext(t.Context(), "sh", "-c", readmeStarting(t, "go install")[0])
	install.Env = append(os.Environ(), "GOBIN="+bin)
	if out, err := install.CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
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
