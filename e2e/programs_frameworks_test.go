//go:build clients

package e2e

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

// installFrameworks installs the web frameworks that docs/reference/registration.md uses, and returns the environment that finds them.
func installFrameworks(t *testing.T) (env []string) {
	t.Helper()
	fetch := exec.CommandContext(t.Context(), "../scripts/fetch-python.sh", "testdata/frameworks/requirements.txt")
	fetch.Stderr = t.Output()
	python := strings.TrimSpace(string(mustFunc(fetch.Output())(t)))

	node := t.TempDir()
	must(t, 0, os.CopyFS(node, os.DirFS("testdata/frameworks")))
	install := exec.CommandContext(t.Context(), "npm", "ci", "--prefix", node,
		"--ignore-scripts", "--no-audit", "--no-fund", "--prefer-offline", "--fetch-retries", "5")
	if out, err := install.CombinedOutput(); err != nil {
		t.Fatalf("npm ci: %v\n%s", err, out)
	}
	return []string{
		"PYTHONPATH=" + python, "NODE_PATH=" + filepath.Join(node, "node_modules"),
		"PATH=" + filepath.Dir(binary) + ":" + filepath.Join(python, "bin") + ":" + os.Getenv("PATH"),
	}
}
