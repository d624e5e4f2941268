package binaries_test

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/rollcall-fleet/rollcall/e2e/harness/binaries"
)

// Scripts stand in for the installations of Go, because real ones would have to be downloaded.
func TestReleaseToolchainIsDownloadedOnlyIfNoneIsInstalled(t *testing.T) {
	for name, tt := range map[string]struct {
		installed []string
		want      string // The go command that runs, and its GOTOOLCHAIN.
	}{
		"another patch release": {[]string{"go1.26.1"}, "go1.26.1 local"},
		"behind a newer Go":     {[]string{"go1.27.3", "go1.26.1"}, "go1.26.1 local"},
		"only a newer Go":       {[]string{"go1.27.3"}, "go1.27.3 go1.26.8"},
	} {
		t.Run(name, func(t *testing.T) {
			path := t.TempDir()
			if err := os.Symlink("/usr/bin/env", filepath.Join(path, "env")); err != nil {
				t.Fatal(err)
			}
			for _, version := range tt.installed {
				dir := t.TempDir()
				script := "#!/bin/sh\necho " + version + " $GOTOOLCHAIN $GOROOT\n"
				if err := os.WriteFile(filepath.Join(dir, "go"), []byte(script), 0o700); err != nil {
					t.Fatal(err)
				}
				path += ":" + dir
			}
			t.Setenv("PATH", path)
			t.Setenv("GOROOT", "/newer/go")
			t.Setenv("GOTOOLCHAIN", "go1.27.3")

			out, err := binaries.WithReleaseToolchain(t.Context(), "go", "version").Output()
			if err != nil || string(out) != tt.want+"\n" {
				t.Errorf("got %q, %v; want %q", out, err, tt.want)
			}
		})
	}
}
