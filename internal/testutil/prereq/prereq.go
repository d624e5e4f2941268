// Package prereq lets a test declare what it needs beyond Go: a system package, root, or a lot of CPU time.
//
// A test whose prerequisite is missing is skipped with a message that says what to install, so that go test ./... passes
// on any Linux machine. A full run, such as make test-all or CI, must not pass by skipping, so there the test fails.
package prereq

import (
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

// Missing skips the test, or fails it in a full run. The message should say how to get what is missing.
func Missing(t testing.TB, format string, args ...any) {
	t.Helper()
	message := fmt.Sprintf(format, args...)
	if IsFullRun() {
		t.Fatal(message)
	} else {
		t.Skip(message)
	}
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
