package harness

import (
	"bytes"
	"cmp"
	"crypto/sha256"
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"github.com/rollcall-fleet/rollcall/e2e/harness/fixtures"
)

// createSharedDirs returns the directory for the fixtures of this run, and the one for the locks of this checkout. Unless
// make test-all has chosen the former, the topics of one go test command share it.
func createSharedDirs() (run, locks string, err error) {
	cache, err := os.UserCacheDir()
	if err != nil {
		return "", "", err
	}
	checkout, err := os.Getwd()
	if err != nil {
		return "", "", err
	}
	base := filepath.Join(cache, "rollcall", "e2e")
	removeFinishedRuns(base)
	run = cmp.Or(os.Getenv(fixtures.DirVariable), filepath.Join(base, runName(runOwner())))
	locks = filepath.Join(base, fmt.Sprintf("locks-%.8x", sha256.Sum256([]byte(checkout))))
	return run, locks, errors.Join(os.MkdirAll(run, 0o700), os.MkdirAll(locks, 0o700))
}

// runOwner returns the ID of the process that lasts as long as this run: the go command, or else the test binary.
func runOwner() int {
	if name, _ := os.ReadFile(fmt.Sprintf("/proc/%d/comm", os.Getppid())); string(name) == "go\n" {
		return os.Getppid()
	}
	return os.Getpid()
}

// runName returns the name of the run that a process owns, or "" if it has exited. The name includes the process's
// start time, because IDs are reused.
func runName(pid int) string {
	const startTime = 19 // The field's index after the command's name; see proc_pid_stat(5).
	stat, _ := os.ReadFile(fmt.Sprintf("/proc/%d/stat", pid))
	fields := bytes.Fields(stat[bytes.LastIndexByte(stat, ')')+1:])
	if len(fields) <= startTime {
		return ""
	}
	return fmt.Sprintf("run-%d-%s", pid, fields[startTime])
}

// removeFinishedRuns cleans up after earlier runs. A run cannot do that itself, because no topic knows that it is last.
func removeFinishedRuns(base string) {
	entries, _ := os.ReadDir(base) // The directory does not exist before the first run.
	for _, entry := range entries {
		var pid int
		if _, err := fmt.Sscanf(entry.Name(), "run-%d-", &pid); err == nil && runName(pid) != entry.Name() {
			_ = os.RemoveAll(filepath.Join(base, entry.Name())) // Another topic may be removing it too.
		}
	}
}
