package scenarios

import (
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"github.com/rollcall-fleet/rollcall/internal/localfleet"
)

// CPUTime returns the CPU time that a process has used.
func CPUTime(p *localfleet.Process) (time.Duration, error) { return CPUTimeOfPID(p.PID()) }

// CPUTimeOfPID is like CPUTime, but works for any process.
func CPUTimeOfPID(pid int) (time.Duration, error) {
	var t unix.Timespec
	clock := int32(^pid)<<3 | 2 // The process's CPU clock; see clock_getcpuclockid(3).
	if err := unix.ClockGettime(clock, &t); err != nil {
		return 0, fmt.Errorf("CPU time of process %d: %w", pid, err)
	}
	return time.Duration(t.Nano()), nil
}

// ChildPIDs returns the IDs of a process's children, such as the Envoy of `rollcall envoy run`.
func ChildPIDs(p *localfleet.Process) ([]int, error) {
	lists, err := filepath.Glob(fmt.Sprintf("/proc/%d/task/*/children", p.PID()))
	if err != nil {
		return nil, err
	}
	var pids []int
	for _, list := range lists {
		children, _ := os.ReadFile(list) // The thread may have exited.
		for child := range strings.FieldsSeq(string(children)) {
			pid, err := strconv.Atoi(child)
			if err != nil {
				return nil, fmt.Errorf("read %s: %w", list, err)
			}
			pids = append(pids, pid)
		}
	}
	return pids, nil
}
