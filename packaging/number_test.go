package packaging

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"testing"

	"github.com/rollcall-fleet/rollcall/internal/testutil/prereq"
)

// packageScript returns the absolute path of a script. It looks at the file, so that Go discards a cached result of the
// test when the script changes.
func packageScript(t *testing.T, name string) string {
	t.Helper()
	script, err := filepath.Abs("../scripts/package/" + name)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := os.Stat(script); err != nil {
		t.Fatal(err)
	}
	return script
}

// packageNumber runs scripts/package/number.sh on a copy of version.go that has the given release, with VERSION set to override.
func packageNumber(t *testing.T, release, override string, epoch int, commit string) string {
	t.Helper()
	const versionFile = "cmd/rollcall/cli/version.go"
	source, err := os.ReadFile("../" + versionFile)
	if err != nil {
		t.Fatal(err)
	}
	source = regexp.MustCompile(`"\d+\.\d+\.\d+"`).ReplaceAll(source, []byte(strconv.Quote(release)))
	checkout := t.TempDir()
	if err := os.MkdirAll(filepath.Join(checkout, filepath.Dir(versionFile)), 0o700); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(filepath.Join(checkout, versionFile), source, 0o600); err != nil {
		t.Fatal(err)
	}
	script := packageScript(t, "number.sh")
	cmd := exec.Command(script, strconv.Itoa(epoch), commit)
	cmd.Dir = checkout
	cmd.Env = append(os.Environ(), "VERSION="+override)
	out, err := cmd.CombinedOutput()
	if err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	return strings.TrimSpace(string(out))
}

func TestPackagesAreNumberedAfterTheReleaseOrVERSION(t *testing.T) {
	for override, want := range map[string]string{
		"":                   "0.5.0+20231114221320.gf304b0a1",
		"nightly":            "0.5.0+20231114221320.gf304b0a1",
		"v0.4.0-7-gf304b0a1": "0.5.0+20231114221320.gf304b0a1",
		"v1.2.3":             "1.2.3",
		"1.2.3-rc.1":         "1.2.3-rc.1",
	} {
		if got := packageNumber(t, "0.5.0", override, 1700000000, "f304b0a1"); got != want {
			t.Errorf("VERSION=%s gives %s, want %s", override, got, want)
		}
	}
}

// dpkg must take each package for newer than those before it, or apt keeps the old one. rpm has the same rules for these
// versions.
func TestLaterCommitsMakeNewerPackages(t *testing.T) {
	prereq.Program(t, "dpkg", "dpkg")
	earlier := []string{"0.0.0~ec04b0a1", "0.0.1~20261230000000.g6eac728f"} // Releases up to 0.4.0 have such numbers.
	for i, build := range []struct{ release, override, commit string }{
		{"0.5.0", "v0.5.0-rc.1", "f304b0a1"},
		{"0.5.0", "v0.5.0", "f304b0a1"},
		{"0.5.0", "", "f304b0a1"},
		{"0.5.0", "", "0104b0a1"},
		{"0.5.0", "", "0104b0a1.dirty"},
		{"0.5.0", "", ""}, // The tree has no .git.
		{"0.5.0", "v0.5.0-12-g0004b0a1", "0004b0a1"},
		{"0.5.1", "v0.5.1", "f304b0a1"},
		{"0.5.1", "", "0104b0a1"},
		{"0.9.0", "", "f304b0a1"},
		{"0.10.0", "", "0104b0a1"},
	} {
		number := packageNumber(t, build.release, build.override, 1700000000+i, build.commit)
		number = strings.Replace(number, "-", "~", 1) // nfpm does the same.
		for _, before := range earlier {
			if err := exec.Command("dpkg", "--compare-versions", before, "lt", number).Run(); err != nil {
				t.Errorf("%s of %+v is not newer than %s: %v", number, build, before, err)
			}
		}
		earlier = append(earlier, number)
	}
}
