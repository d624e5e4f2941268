package harness

import (
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"sigs.k8s.io/yaml"

	"github.com/rollcall-fleet/rollcall/e2e/harness/must"
)

// ReadFile returns the contents of a file.
func ReadFile(t *testing.T, path string) []byte {
	t.Helper()
	return must.Get(os.ReadFile(path))(t)
}

// WriteScript creates an executable file that can be run at once. No process is started while the file is open, because
// the child would inherit the descriptor until its exec, and running the script meanwhile fails with ETXTBSY.
//
// The caller must not hold syscall.ForkLock, because recursive read locking can deadlock.
func WriteScript(path string, content []byte) error {
	syscall.ForkLock.RLock()
	defer syscall.ForkLock.RUnlock()
	return os.WriteFile(path, content, 0o700)
}

// SocketDir is like t.TempDir, but its path is short enough for the address of a Unix socket.
func SocketDir(t *testing.T) string {
	t.Helper()
	dir := must.Get(os.MkdirTemp("", "rollcall-"))(t)
	t.Cleanup(func() { os.RemoveAll(dir) })
	return dir
}

// WriteYAML writes v to a file in the fleet's directory, and returns its path.
func (h *Fleet) WriteYAML(name string, v any) string {
	h.T.Helper()
	file := filepath.Join(h.Dir, name)
	must.NoError(h.T, os.WriteFile(file, must.Get(yaml.Marshal(v))(h.T), 0o600))
	return file
}

// DatabaseOf returns the path of the database of the fleet's first EDS server.
func DatabaseOf(h *Fleet) string {
	found, _ := filepath.Glob(filepath.Join(h.Dir, "eds-*", "rollcall.db"))
	for _, path := range found {
		if strings.HasSuffix(h.Addresses.HTTP, strings.TrimPrefix(filepath.Base(filepath.Dir(path)), "eds-")) {
			return path
		}
	}
	return "no database"
}
