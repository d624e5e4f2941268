package docs

import (
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/rollcall-fleet/rollcall/e2e/harness/must"
)

// BuildGoProgram compiles the Go code block of a page that contains text against this checkout, and returns the path
// of the binary.
func BuildGoProgram(t *testing.T, page, text string) string {
	t.Helper()
	dir := t.TempDir()
	source, binary := filepath.Join(dir, "main.go"), filepath.Join(dir, "program")
	must.NoError(t, os.WriteFile(source, []byte(CodeBlockWith(t, page, "go", text)), 0o600))
	if out, err := exec.CommandContext(t.Context(), "go", "build", "-ldflags=-s", "-o", binary, source).CombinedOutput(); err != nil {
		t.Fatalf("build the program in %s: %v\n%s", page, err, out)
	}
	return binary
}
