package envoyrun

import "testing"

// macOS has no /proc, and an Envoy in another PID namespace cannot see this process there.
func TestSocketWithAShortPathDoesNotDependOnProc(t *testing.T) {
	dir := privateDir{path: "/tmp/envoy"}
	if got, err := dir.socketPath("admin"); err != nil || got != "/tmp/envoy/admin" {
		t.Errorf("got %q, %v, want the path in the directory", got, err)
	}
}
