package binaries

import (
	"context"
	"go/version"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
)

// releaseToolchain compiles every earlier release. Those up to 0.5.0 do not compile with Go 1.27.
const releaseToolchain = "go1.26.8"

// WithReleaseToolchain returns a command, such as go or make, for which go is a version that compiles earlier releases.
// It uses any Go 1.26 on PATH. Only if there is none does the go command download releaseToolchain.
func WithReleaseToolchain(ctx context.Context, command ...string) *exec.Cmd {
	path := os.Getenv("PATH")
	for _, dir := range filepath.SplitList(path) {
		out, err := withToolchain(ctx, "local", dir, "go", "env", "GOVERSION").Output()
		installed, _, _ := strings.Cut(strings.TrimSpace(string(out)), " ") // Experiments can follow the version.
		if err == nil && version.Lang(installed) == version.Lang(releaseToolchain) {
			return withToolchain(ctx, "local", dir+string(filepath.ListSeparator)+path, command...)
		}
	}
	return withToolchain(ctx, releaseToolchain, path, command...)
}

// withToolchain runs the command through env, because os/exec would search the PATH of this process. It removes GOROOT,
// which go test passes on and which would select the compiler of the running Go.
func withToolchain(ctx context.Context, toolchain, path string, command ...string) *exec.Cmd {
	settings := []string{"-u", "GOROOT", "GOTOOLCHAIN=" + toolchain, "PATH=" + path}
	return exec.CommandContext(ctx, "env", slices.Concat(settings, command)...)
}
