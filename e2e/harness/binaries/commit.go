package binaries

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
)

// BuildCommit extracts a commit into a subdirectory of dir, builds it, and returns the path of rollcall.
func BuildCommit(ctx context.Context, commit, dir string) (string, error) {
	tree, archive := filepath.Join(dir, "base"), filepath.Join(dir, "base.tar")
	if err := os.Mkdir(tree, 0o700); err != nil {
		return "", err
	}
	if err := RunCommand(ctx, "git", "archive", "--output", archive, commit); err != nil {
		return "", err
	}
	if err := RunCommand(ctx, "tar", "-xf", archive, "-C", tree); err != nil {
		return "", err
	}
	return BuildTree(ctx, tree)
}

// BuildTree builds a source tree with its own Makefile and returns the path of rollcall.
func BuildTree(ctx context.Context, tree string) (string, error) {
	if out, err := exec.CommandContext(ctx, "make", "-C", tree, "build").CombinedOutput(); err != nil {
		return "", fmt.Errorf("make build in %s: %w\n%s", tree, err, out)
	}
	return filepath.Abs(filepath.Join(tree, "bin", "rollcall"))
}

// RunCommand runs a build step. If it fails, the error includes its output.
func RunCommand(ctx context.Context, name string, args ...string) error {
	cmd := exec.CommandContext(ctx, name, args...)
	if out, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("%s %s: %w\n%s", name, cmp.Or(args...), err, out)
	}
	return nil
}
