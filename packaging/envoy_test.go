package packaging

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

// packageEnvoy runs scripts/package/envoy.py on a file for amd64 that contains the given strings. It returns the script's
// messages followed by the package's description, and the SBOM.
func packageEnvoy(t *testing.T, constants ...string) (output, sbom string, err error) {
	t.Helper()
	dir := t.TempDir()
	elfHeader := "\x7fELF" + strings.Repeat("\x00", 14) + "\x3e\x00"
	for name, content := range map[string]string{
		"envoy":     elfHeader + strings.Join(constants, "\x00") + "\x00",
		"nfpm":      "#!/bin/sh\ncat \"$3\" >&2\n",
		"sbom.json": `{"components": []}`,
	} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(content), 0o755); err != nil {
			t.Fatal(err)
		}
	}
	cmd := exec.CommandContext(t.Context(), "python3", packageScript(t, "envoy.py"),
		"--nfpm", dir+"/nfpm", "--sbom", dir+"/sbom.json", "--out", dir, "--version", "1.2.3", "--arch", "amd64")
	cmd.Dir = ".."
	cmd.Env = append(os.Environ(), "ENVOY_AMD64="+dir+"/envoy", "ENVOY_ORIGIN=https://example.org/envoy")
	out, err := cmd.CombinedOutput()
	recorded, readErr := os.ReadFile(dir + "/sbom.json")
	if readErr != nil {
		t.Fatal(readErr)
	}
	return string(out), string(recorded), err
}

func TestAnyPatchReleaseOfEnvoyIsPackagedUnderItsOwnVersion(t *testing.T) {
	for _, version := range []string{"1.40.0", "1.40.13"} {
		output, sbom, err := packageEnvoy(t, "1.3.6.1.40.7", version)
		if err != nil || !strings.Contains(output, "Envoy "+version+" for rollcall") {
			t.Errorf("Envoy %s: %v\n%s", version, err, output)
		}
		if !strings.Contains(sbom, `"version": "`+version+`"`) || !strings.Contains(sbom, "envoy@v"+version) {
			t.Errorf("the SBOM of Envoy %s is\n%s", version, sbom)
		}
	}
}

func TestOtherEnvoysAreNotPackaged(t *testing.T) {
	for _, constants := range [][]string{nil, {"1.39.3"}, {"1.41.0"}, {"11.40.2"}, {"1.40.3-dev"}, {"1.40.1", "1.40.2"}} {
		output, _, err := packageEnvoy(t, constants...)
		if err == nil || !strings.Contains(output, "is not a release of Envoy 1.40") {
			t.Errorf("a binary with %q: %v\n%s", constants, err, output)
		}
	}
}
