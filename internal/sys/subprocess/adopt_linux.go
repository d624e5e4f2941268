package subprocess

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"strconv"

	"golang.org/x/sys/unix"
)

// Adopt makes this process the parent of the orphans that its children leave, as process 1 is of all,
// and reaps them until stop is called.
func Adopt() (stop func()) {
	_ = unix.Prctl(unix.PR_SET_CHILD_SUBREAPER, 1, 0, 0, 0) // fails in some sandboxes: process 1 has them then
	return Reap()
}

// Orphans returns the children of this process that still run and that [Start] has not started.
func Orphans() (pids []int) {
	// It leaves an exit status where it is. Most programs have no children then, and need not read /proc.
	if err := unix.Waitid(unix.P_ALL, 0, nil, unix.WEXITED|unix.WNOHANG|unix.WNOWAIT, nil); err == unix.ECHILD {
		return nil
	}
	all, _ := filepath.Glob("/proc/[0-9]*/stat") // the pattern is right
	parent := fmt.Appendf(nil, " %d ", os.Getpid())
	mu.Lock()
	defer mu.Unlock()
	for _, path := range all {
		stat, err := os.ReadFile(path)
		if err != nil {
			continue // it has ended
		}
		// PID (NAME) STATE PARENT ...: the name may have any character.
		state := stat[bytes.LastIndexByte(stat, ')')+1:]
		if len(state) < 3 || state[1] == 'Z' || !bytes.HasPrefix(state[2:], parent) {
			continue
		}
		if pid, err := strconv.Atoi(filepath.Base(filepath.Dir(path))); err == nil && !own[pid] {
			pids = append(pids, pid)
		}
	}
	return pids
}
