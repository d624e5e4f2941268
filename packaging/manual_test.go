package packaging

import (
	"io/fs"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/rollcall-fleet/rollcall/internal/testutil/prereq"
)

// createSources creates a small source tree, as a user with a strict umask would have it.
const createSources = `umask 077
mkdir -p docs examples/ansible envoy eds/internal/api packaging/{grafana,prometheus,systemd}
touch README.md CHANGELOG.md CONTRIBUTING.md SECURITY.md eds/internal/api/openapi.yaml envoy/own.yaml envoy/run.go
touch packaging/{grafana/rollcall.json,prometheus/rules.yaml,systemd/strict.conf} docs/README.md examples/deploy.sh
chmod u+x examples/deploy.sh
`

// followExamples creates the files that the examples leave behind.
const followExamples = `mkdir examples/ansible/certs
touch examples/ansible/{certs/ca-key.pem,gossip.key,rollcall.deb}
`

func TestManualIsCopiedWithoutUntrackedFilesAndReadableByAll(t *testing.T) {
	prereq.Program(t, "git", "git")
	want := map[string]fs.FileMode{
		".": fs.ModeDir | 0o755, "docs": fs.ModeDir | 0o755, "docs/README.md": 0o644,
		"examples": fs.ModeDir | 0o755, "examples/deploy.sh": 0o755,
		"envoy": fs.ModeDir | 0o755, "envoy/own.yaml": 0o644,
	}
	for name, prepare := range map[string]string{
		"checkout": createSources + "touch docs/gone.png; git init -q; git add .; rm docs/gone.png\n" +
			"touch docs/draft.txt envoy/mine.yaml\n" + followExamples,
		"tree without .git": createSources + followExamples,
	} {
		t.Run(name, func(t *testing.T) {
			got := copyManual(t, prepare)
			maps.DeleteFunc(got, func(path string, _ fs.FileMode) bool { return isCopiedByName(path) })
			if !maps.Equal(got, want) {
				t.Errorf("got %v, want %v", got, want)
			}
		})
	}
}

// isCopiedByName reports whether the script lists this file itself, instead of finding it in a directory.
func isCopiedByName(path string) bool {
	top, _, _ := strings.Cut(path, "/")
	return top == "eds" || top == "packaging" || filepath.Ext(top) == ".md"
}

// copyManual runs the commands in prepare and then scripts/package/copy-manual.sh in an empty directory. It returns the modes of
// the copies by their paths.
func copyManual(t *testing.T, prepare string) map[string]fs.FileMode {
	t.Helper()
	script := packageScript(t, "copy-manual.sh")
	manual := filepath.Join(t.TempDir(), "manual")
	cmd := exec.CommandContext(t.Context(), "bash", "-ec", prepare+`"$0" "$1"`, script, manual)
	cmd.Dir = t.TempDir()
	cmd.Env = []string{"PATH=" + os.Getenv("PATH")} // In a git hook, variables would point git to the real repository.
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	modes := make(map[string]fs.FileMode)
	err := fs.WalkDir(os.DirFS(manual), ".", func(path string, entry fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		info, err := entry.Info()
		if err == nil {
			modes[path] = info.Mode()
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	return modes
}
