package envoy

import (
	"errors"
	"github.com/rollcall-fleet/rollcall/internal/config/opterr"
	"os"
	"os/exec"
	"path/filepath"
)

// Version is the version of Envoy in the cache and in the tests.
const Version = "1.40.0"

// Find returns the Envoy binary to run: explicit if it is not empty,
// else $ENVOY, else envoy on the PATH, else the cache. A path that is set but has no program is an
// error and is not skipped.
func Find(explicit string) (string, error) {
	if explicit != "" {
		return program(opterr.Name("Path"), explicit)
	}
	if path := os.Getenv("ENVOY"); path != "" {
		return program("$ENVOY", path)
	}
	if path, err := exec.LookPath("envoy"); err == nil {
		return path, nil
	}
	cached, err := cachePath()
	if err == nil {
		_, err = exec.LookPath(cached)
	}
	if err != nil {
		return "", opterr.Errorf("no Envoy found: %s and $ENVOY are not set, and neither PATH nor the cache has one (%w): install Envoy, or run make envoy in a clone of rollcall", opterr.Name("Path"), err)
	}
	return cached, nil
}

func program(origin any, path string) (string, error) {
	found, err := exec.LookPath(path)
	if err != nil {
		return "", opterr.Errorf("%s=%s is not a program (%w): set it to an Envoy binary, or unset %s and $ENVOY to use the one on PATH or in the cache of make envoy", origin, path, err, opterr.Name("Path"))
	}
	return found, nil
}

// cachePath is the path of the binary that make envoy installs. scripts/fetch-envoy.sh computes the
// same.
func cachePath() (string, error) {
	dir := os.Getenv("ROLLCALL_CACHE")
	if dir == "" {
		user, err := os.UserCacheDir()
		if err != nil {
			return "", err
		}
		dir = filepath.Join(user, "rollcall")
	}
	if !filepath.IsAbs(dir) {
		return "", errors.New("$ROLLCALL_CACHE is a relative path: want an absolute one")
	}
	return filepath.Join(dir, "envoy-"+Version, "envoy"), nil
}
