package harness

import (
	"bytes"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"syscall"
)

// runDir holds what the topics of one go test command have built. It is set by Main.
var runDir string

// BuildOnce calls build with a directory for its output, and returns the path that build returns. Later calls with the
// same name, from any topic of the same go test command, wait for the first and return the same path.
func BuildOnce(name string, build func(dir string) (string, error)) (string, error) {
	dir := filepath.Join(runDir, name)
	result, err := lockFile(dir+".result", syscall.LOCK_EX)
	if err != nil {
		return "", err
	}
	defer result.Close()
	if saved, err := io.ReadAll(result); err != nil || len(saved) > 0 {
		return string(saved), err
	}
	// An attempt that failed may have left files behind.
	if err := errors.Join(os.RemoveAll(dir), os.Mkdir(dir, 0o700)); err != nil {
		return "", err
	}
	path, err := build(dir)
	if err != nil {
		return "", err
	}
	_, err = result.WriteString(path)
	return path, err
}

// createSharedDirs creates runDir, and returns the directory for the locks of this checkout.
func createSharedDirs() (locks string, err error) {
	cache, err := os.UserCacheDir()
	if err != nil {
		return "", err
	}
	checkout, err := os.Getwd()
	if err != nil {
		return "", err
	}
	base := filepath.Join(cache, "rollcall", "e2e")
	removeFinishedRuns(base)
	runDir = filepath.Join(base, runName(runOwner()))
	locks = filepath.Join(base, fmt.Sprintf("locks-%.8x", sha256.Sum256([]byte(checkout))))
	return locks, errors.Join(os.MkdirAll(runDir, 0o700), os.MkdirAll(locks, 0o700))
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
