package e2e

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"sync"
	"syscall"
)

const (
	// before is the last commit whose members refuse unknown metadata fields.
	before = "2319ba351096f9ac817c5e5007fac3f028d7c1d4"

	// previousReleaseCommit is 0.2.0. It has agents, and registration over HTTP and Consul's API.
	previousReleaseCommit = "e473a016984e09c9221be56ccfa62ceaba2288f6"

	// latestReleaseCommit is 0.3.0.
	latestReleaseCommit = "7b7ce7a237194ef3aae27f37085428eb84df30b9"
)

// These functions return the path of rollcall at those commits, built from the history of this clone.
var (
	older = sync.OnceValues(func() (string, error) {
		return buildCommit(before, "./cmd/rollcall")
	})
	previousRelease = sync.OnceValues(func() (string, error) {
		return buildCommit(previousReleaseCommit, "./cmd/rollcall", "./cmd/rollcall-eds")
	})
	latestRelease = sync.OnceValues(func() (string, error) {
		return buildCommit(latestReleaseCommit, "./cmd/rollcall", "./cmd/rollcall-eds")
	})
)

// buildCommit builds the commands of a commit into one directory, where rollcall looks for rollcall-eds first, and
// returns the path of rollcall.
func buildCommit(commit string, commands ...string) (string, error) {
	cache, err := os.UserCacheDir()
	if err != nil {
		return "", err
	}
	// With the sources always in the same directory, the compiler's cache is used.
	dir := filepath.Join(cache, "rollcall", "src-"+commit[:12])
	if _, err := os.Stat(dir); errors.Is(err, os.ErrNotExist) {
		if err := extract(commit, dir); err != nil {
			return "", err
		}
	}
	// The flags are those of make build, so that the dependencies are not compiled again.
	args := []string{"build", "-trimpath", "-tags", "grpcnotrace", "-ldflags=-w", "-o", dir + "/"}
	cmd := exec.Command("go", append(args, commands...)...)
	cmd.Dir = dir
	cmd.Env = append(os.Environ(), "CGO_ENABLED=0")
	if out, err := cmd.CombinedOutput(); err != nil {
		return "", fmt.Errorf("build rollcall as of %s: %w\n%s", commit, err, out)
	}
	return filepath.Join(dir, "rollcall"), nil
}

// extract writes the sources of a commit to dir.
func extract(commit, dir string) error {
	if err := os.MkdirAll(filepath.Dir(dir), 0o700); err != nil {
		return err
	}
	tmp, err := os.MkdirTemp(filepath.Dir(dir), "src-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(tmp)
	script := `set -o pipefail; git -C .. archive "$1" | tar -x -C "$2"`
	if out, err := exec.Command("bash", "-c", script, "extract", commit, tmp).CombinedOutput(); err != nil {
		return fmt.Errorf("the tests of mixed versions build rollcall as of %s, which is not in this clone (get its history with git fetch --unshallow): %w\n%s", commit, err, out)
	}
	if err := os.Rename(tmp, dir); err != nil && !errors.Is(err, os.ErrExist) && !errors.Is(err, syscall.ENOTEMPTY) {
		return err
	}
	return nil
}
