package subprocess

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"strconv"

	"golang.org/x/sys/unix"
)

// Adopt makes this process a subreaper, so that it becomes the parent of its orphaned descendants. It reaps them until
// stop is called.
func Adopt() (stop func()) {
	// This fails in some sandboxes, where PID 1 gets the orphans instead.
	_ = unix.Prctl(unix.PR_SET_CHILD_SUBREAPER, 1, 0, 0, 0)
	return Reap()
}

// Orphans returns the running children of this process that were not started by [Start].
func Orphans() (pids []int) {
	// WNOWAIT does not consume an exit status. Usually there are no children, and /proc need not be read.
	if err := unix.Waitid(unix.P_ALL, 0, nil, unix.WEXITED|unix.WNOHANG|unix.WNOWAIT, nil); err == unix.ECHILD {
		return nil
	}
	all, _ := filepath.Glob("/proc/[0-9]*/stat") // The pattern is valid.
	parent := fmt.Appendf(nil, " %d ", os.Getpid())
	mu.Lock()
	defer mu.Unlock()
	for _, path := range all {
		stat, err := os.ReadFile(path)
		if err != nil {
			continue // The process has exited.
		}
		// The format is "PID (NAME) STATE PARENT ...", and the name may contain any character.
		state := stat[bytes.LastIndexByte(stat, ')')+1:]
		if len(state) < 3 || state[1] == 'Z' || !bytes.HasPrefix(state[2:], parent) {
			continue
		}
		if pid, err := strconv.Atoi(filepath.Base(filepath.Dir(path))); err == nil && !started[pid] {
			pids = append(pids, pid)
		}
	}
	return pids
}
