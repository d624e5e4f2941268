//go:build long

package e2e

import (
	"os"
	"os/exec"
	"path/filepath"
	"testing"
)

func TestLongReadmePageInstallsWithGo(t *testing.T) {
	t.Parallel()
	bin := t.TempDir()
	install := exec.CommandContext(t.Context(), "sh", "-c", readmeStarting(t, "go install")[0])
	install.Dir, install.Env = "..", append(os.Environ(), "GOBIN="+bin)
	if out, err := install.CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	if installed := mustFunc(os.ReadDir(bin))(t); len(installed) != 2 {
		t.Errorf("the README promises two binaries, but the command installed %v", installed)
	}
	for _, command := range []string{"version", "eds"} { // The second command is in rollcall-eds.
		help := exec.CommandContext(t.Context(), filepath.Join(bin, "rollcall"), command, "--help")
		if out, err := help.CombinedOutput(); err != nil {
			t.Errorf("%s: %v\n%s", command, err, out)
		}
	}
}
