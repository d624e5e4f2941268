//go:build long

package e2e

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"sync"
	"testing"

	"github.com/rollcall-fleet/rollcall/e2e/harness/systemdhost"
)

// These functions return the path of a file that is built once for all tests.
var (
	nfpmBinary = sync.OnceValues(func() (string, error) {
		path := filepath.Join(sharedDir, "nfpm")
		return path, runBuildStep("../tools", nil, "go", "build", "-o", path, "github.com/goreleaser/nfpm/v2/cmd/nfpm")
	})
	rollcallDeb = sync.OnceValues(func() (string, error) {
		return packageRollcall("..", filepath.Dir(binary), "1.2.3")
	})
	latestReleaseDeb = sync.OnceValues(func() (string, error) {
		rollcall, err := latestRelease()
		if err != nil {
			return "", err
		}
		return packageRollcall(filepath.Dir(rollcall), filepath.Dir(rollcall), "0.3.0")
	})
	envoyDeb = sync.OnceValues(func() (string, error) {
		nfpm, err := nfpmBinary()
		if err != nil {
			return "", err
		}
		err = runBuildStep("..", nil, "python3", "scripts/package-envoy.py", "--nfpm", nfpm, "--out", sharedDir,
			"--version", "1.2.3", "--compression", "zstd")
		return filepath.Join(sharedDir, "rollcall-envoy_1.2.3_"+runtime.GOARCH+".deb"), err
	})
)

func runBuildStep(dir string, env []string, command ...string) error {
	cmd := exec.Command(command[0], command[1:]...)
	cmd.Dir = dir
	cmd.Env = append(os.Environ(), env...)
	if out, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("%s: %w\n%s", strings.Join(command, " "), err, out)
	}
	return nil
}

// packageRollcall builds an uncompressed deb from the packaging files of a checkout and from existing binaries, which
// is much faster than make release. Its manual page and completions are empty.
func packageRollcall(checkout, binaries, version string) (string, error) {
	nfpm, err := nfpmBinary()
	if err != nil {
		return "", err
	}
	const script = `mkdir -p "$BUILD/man" "$BUILD/completion"
touch "$BUILD/man/rollcall.1.gz" "$BUILD"/completion/{bash,zsh,fish}
ln -s "$1" "$BUILD/linux-$ARCH"
"$2" package -f packaging/nfpm.yaml -p deb -t "$3"`
	deb := filepath.Join(sharedDir, "rollcall_"+version+"_"+runtime.GOARCH+".deb")
	env := []string{"ARCH=" + runtime.GOARCH, "VERSION=" + version, "BUILD=" + filepath.Join(sharedDir, "deb-"+version)}
	return deb, runBuildStep(checkout, env, "bash", "-ec", script, "package", binaries, nfpm, deb)
}

// copyPackages copies the packages rollcall and rollcall-envoy to a directory of the machine.
func copyPackages(t *testing.T, m *systemdhost.Machine, dir string) {
	t.Helper()
	copyToMachine(t, m, dir, mustFunc(rollcallDeb())(t))
	copyToMachine(t, m, dir, mustFunc(envoyDeb())(t))
	// Without this file, dpkg does not index the manual pages of the whole machine after each installation.
	mustFunc(m.Run(testContext(t, waitTimeout), "rm", "-f", "/var/lib/man-db/auto-update"))(t)
}

func copyToMachine(t *testing.T, m *systemdhost.Machine, dir, file string) {
	t.Helper()
	content := mustFunc(os.ReadFile(file))(t)
	must(t, 0, m.Write(testContext(t, waitTimeout), filepath.Join(dir, filepath.Base(file)), 0o644, content))
}
