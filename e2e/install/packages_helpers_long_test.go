package install

import (
	"os/exec"
	"path/filepath"
	"runtime"
	"testing"

	"github.com/rollcall-fleet/rollcall/e2e/harness"
	"github.com/rollcall-fleet/rollcall/e2e/harness/must"
	"github.com/rollcall-fleet/rollcall/e2e/harness/systemdhost"
)

// makeDeb returns the path of one of the packages that make deb builds.
func makeDeb(t *testing.T, name string) string {
	t.Helper()
	dir := must.Get(harness.Fixtures.Debs(t.Context()))(t)
	found := must.Get(filepath.Glob(filepath.Join(dir, name+"_*_"+runtime.GOARCH+".deb")))(t)
	if len(found) != 1 {
		t.Fatalf("make deb built %v, want one package %s", found, name)
	}
	return found[0]
}

// rollcallDeb returns the path of the package rollcall.
func rollcallDeb(t *testing.T) string {
	t.Helper()
	return makeDeb(t, "rollcall")
}

// envoyDeb returns the path of the package rollcall-envoy.
func envoyDeb(t *testing.T) string {
	t.Helper()
	return makeDeb(t, "rollcall-envoy")
}

// runIn runs a command that builds or unpacks a package.
func runIn(t *testing.T, dir string, command ...string) {
	t.Helper()
	cmd := exec.CommandContext(harness.ContextFor(t, 10*harness.Timeout), command[0], command[1:]...)
	cmd.Dir = dir
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("%s: %v\n%s", cmd, err, out)
	}
}

// lastReleaseDeb returns the path of the package rollcall of the last release.
func lastReleaseDeb(t *testing.T) string {
	t.Helper()
	return must.Get(harness.Fixtures.LastReleaseDeb(t.Context()))(t)
}

// copyPackages copies the packages rollcall and rollcall-envoy to a directory of the machine.
func copyPackages(t *testing.T, m *systemdhost.Machine, dir string) {
	t.Helper()
	copyToMachine(t, m, dir, rollcallDeb(t))
	copyToMachine(t, m, dir, envoyDeb(t))
	// Without this file, dpkg does not index the manual pages of the whole machine after each installation.
	must.Get(m.Run(harness.Context(t), "rm", "-f", "/var/lib/man-db/auto-update"))(t)
}

func copyToMachine(t *testing.T, m *systemdhost.Machine, dir, file string) {
	t.Helper()
	content := harness.ReadFile(t, file)
	must.NoError(t, m.Write(harness.Context(t), filepath.Join(dir, filepath.Base(file)), 0o644, content))
}
