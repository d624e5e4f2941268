// Package prereq lets a test declare what it needs beyond Go: a system package, root, or a lot of CPU time.
//
// A test whose prerequisite is missing is skipped with a message that says what to install, so that go test ./... passes
// on any Linux machine. A full run, such as make test-all or CI, must not pass by skipping, so there the test fails.
// make check skips the test, and says so at its end.
package prereq

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"testing"
)

// FullRunVariable is the environment variable that is set for a full run.
const FullRunVariable = "ROLLCALL_TEST_ALL"

// IsFullRun reports whether every test must run, including all end-to-end tests.
func IsFullRun() bool { return os.Getenv(FullRunVariable) != "" }

// IsReleaseRun reports whether the tests also do the work that is too slow for every change, such as running every earlier
// release. make test-release and make test-topic ask for that.
func IsReleaseRun() bool { return os.Getenv("ROLLCALL_TEST_RELEASE") != "" }

// SkipLogVariable is the environment variable with which make check allows a full run to skip tests. It has the path of a
// file, which gets a line for each skipped test: the reason, a tab and the test's name.
const SkipLogVariable = "ROLLCALL_TEST_SKIP_LOG"

// Missing skips the test, or fails it in a full run that has no skip log. The message should say how to get what is missing.
func Missing(t testing.TB, format string, args ...any) {
	t.Helper()
	message := fmt.Sprintf(format, args...)
	switch skipLog := os.Getenv(SkipLogVariable); {
	case skipLog != "":
		if err := appendLine(skipLog, message+"\t"+t.Name()); err != nil {
			t.Fatal("record a skipped test:", err)
		}
		t.Skip(message)
	case IsFullRun():
		t.Fatal(message)
	default:
		t.Skip(message)
	}
}

func appendLine(path, line string) error {
	file, err := os.OpenFile(path, os.O_WRONLY|os.O_APPEND|os.O_CREATE, 0o600) // #nosec G304 G703 -- The test script chooses the path.
	if err != nil {
		return err
	}
	_, err = fmt.Fprintln(file, line)
	return errors.Join(err, file.Close())
}

// Program returns the path of a program from a system package. With -short, the test is skipped even if the program is
// installed, so that make test runs the same tests on every machine.
func Program(t testing.TB, name, debianPackage string) string {
	t.Helper()
	if testing.Short() {
		t.Skipf("-short skips tests that need %s; run make test-all", name)
	}
	path, err := exec.LookPath(name)
	if err != nil {
		Missing(t, "this test needs %s: install the Debian package %s or its equivalent", name, debianPackage)
	}
	return path
}

// Browser declares that the test drives Chromium.
func Browser(t testing.TB) {
	t.Helper()
	Program(t, "chromium", "chromium")
}

// Root declares that the test must run as root. The purpose completes the sentence "this test needs root to".
func Root(t testing.TB, purpose string) {
	t.Helper()
	if os.Geteuid() != 0 {
		Missing(t, "this test needs root to %s: run it as root", purpose)
	}
}

// NetworkNamespaces declares that the test creates network namespaces and firewall rules.
func NetworkNamespaces(t testing.TB) {
	t.Helper()
	Program(t, "ip", "iproute2")
	Program(t, "nft", "nftables")
	Root(t, "create network namespaces")
}

// LongSimulation declares that the test simulates hours or a large fleet in virtual time, which -short skips.
func LongSimulation(t testing.TB) {
	t.Helper()
	if testing.Short() {
		t.Skip("-short skips long simulations in virtual time; run make test-all")
	}
}
