//go:build long

package install

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"testing"

	"github.com/rollcall-fleet/rollcall/e2e/harness"
	"github.com/rollcall-fleet/rollcall/e2e/harness/must"
	"github.com/rollcall-fleet/rollcall/e2e/harness/systemdhost"
)

// nfpmBinary returns the path of the program that builds packages. It is built as in make deb, to share the build cache.
func nfpmBinary(t *testing.T) string {
	t.Helper()
	return must.Get(harness.BuildOnce("nfpm", func(dir string) (string, error) {
		path := filepath.Join(dir, "nfpm")
		return path, runBuildStep(".", nil, "scripts/as-built.sh", "go", "-C", "tools", "build", "-ldflags=-s", "-o", path,
			"github.com/goreleaser/nfpm/v2/cmd/nfpm")
	}))(t)
}

// makeDeb builds the packages of this checkout as make deb does, and returns the path of the package with this name.
func makeDeb(t *testing.T, name string) string {
	t.Helper()
	dir := must.Get(harness.BuildOnce("make-deb", func(dir string) (string, error) {
		return dir, runBuildStep(".", nil, "scripts/deb.sh", dir)
	}))(t)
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

func runBuildStep(dir string, env []string, command ...string) error {
	cmd := exec.Command(command[0], command[1:]...)
	cmd.Dir = dir
	cmd.Env = append(os.Environ(), env...)
	if out, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("%s: %w\n%s", strings.Join(command, " "), err, out)
	}
	return nil
}

// releaseDeb returns the path of an uncompressed package of an earlier release, which it builds from that release's
// packaging files and binaries. Its manual, manual page and completions are empty.
func releaseDeb(t *testing.T, version string) string {
	t.Helper()
	checkout := filepath.Dir(harness.Release(t, version))
	nfpm := nfpmBinary(t)
	const script = `mkdir -p "$BUILD"/{man,completion,rollcall-manual}
touch "$BUILD/man/rollcall.1.gz" "$BUILD"/completion/{bash,zsh,fish}
ln -s "$1" "$BUILD/linux-$ARCH"
"$2" package -f packaging/nfpm.yaml -p deb -t "$3"`
	return must.Get(harness.BuildOnce("deb-"+version, func(dir string) (string, error) {
		deb := filepath.Join(dir, "rollcall_"+version+"_"+runtime.GOARCH+".deb")
		env := []string{"ARCH=" + runtime.GOARCH, "VERSION=" + version, "BUILD=" + dir}
		return deb, runBuildStep(checkout, env, "bash", "-ec", script, "package", checkout, nfpm, deb)
	}))(t)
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
