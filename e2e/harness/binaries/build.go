// Package binaries builds rollcall for the end-to-end tests, the benchmarks and the soak test.
package binaries

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
)

// Build compiles rollcall and rollcall-eds into dir and returns the path of rollcall. It uses the same flags as `make
// build`, so that both share Go's build cache. The working directory must be inside the module.
//
// If ROLLCALL_E2E_RACE is set, the binaries are built with the race detector, which makes them several times slower.
// Otherwise, if ROLLCALL_E2E_BIN is set, Build uses the prebuilt binaries in that directory.
func Build(ctx context.Context, dir string) (string, error) {
	prebuiltDir, race := os.Getenv("ROLLCALL_E2E_BIN"), os.Getenv("ROLLCALL_E2E_RACE") != ""
	switch {
	case race:
		return build(ctx, dir, "-race")
	case prebuiltDir != "":
		return filepath.Join(prebuiltDir, "rollcall"), nil
	default:
		return build(ctx, dir)
	}
}

func build(ctx context.Context, dir string, args ...string) (string, error) {
	args = append([]string{"build", "-trimpath", "-tags", "grpcnotrace", "-ldflags", "-s -w", "-o", dir + "/"}, args...)
	for _, name := range []string{"rollcall", "rollcall-eds"} {
		args = append(args, "github.com/rollcall-fleet/rollcall/cmd/"+name)
	}
	cmd := exec.CommandContext(ctx, "go", args...)
	cmd.Env = append(os.Environ(), "CGO_ENABLED=0")
	if slices.Contains(args, "-race") {
		cmd.Env = append(os.Environ(), "CGO_ENABLED=1") // The race detector requires cgo.
	}
	if out, err := cmd.CombinedOutput(); err != nil {
		return "", fmt.Errorf("build rollcall: %w\n%s", err, out)
	}
	return filepath.Join(dir, "rollcall"), nil
}
