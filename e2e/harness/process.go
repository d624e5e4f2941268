package harness

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"github.com/rollcall-fleet/rollcall/e2e/harness/must"
	"github.com/rollcall-fleet/rollcall/internal/localfleet"
)

// Start starts a process that is killed when the test ends. If the test fails, it logs the end of the process's output.
// The command needs no LogFile.
func Start(t *testing.T, c localfleet.Command) *localfleet.Process {
	t.Helper()
	if c.LogFile == "" {
		c.LogFile = filepath.Join(t.TempDir(), "log")
	}
	p := must.Get(localfleet.Start(c))(t)
	t.Cleanup(func() {
		p.Kill()
		logIfFailed(t, p)
	})
	return p
}

// logIfFailed skips a process whose log the test has removed, as it may do for a command that it polls with.
func logIfFailed(t *testing.T, p *localfleet.Process) {
	if _, err := os.Stat(p.LogFile); err == nil && t.Failed() {
		t.Logf("the last lines of %s:\n%s", p.Name, p.Tail(25))
	}
}

// StartConfigured starts a third-party program with a configuration file. In the arguments, FILE stands for that file,
// and DIR for the program's working directory.
func (h *Fleet) StartConfigured(path, config string, args ...string) {
	h.T.Helper()
	dir := h.T.TempDir()
	file := filepath.Join(dir, "config.yml")
	must.NoError(h.T, os.WriteFile(file, []byte(config), 0o600))
	for i := range args {
		args[i] = strings.NewReplacer("DIR", dir, "FILE", file).Replace(args[i])
	}
	Start(h.T, localfleet.Command{Name: filepath.Base(path), Path: path, Dir: dir, Args: args})
}

// AwaitExit waits until a process exits, checks its exit code, and returns its output.
func AwaitExit(t *testing.T, p *localfleet.Process, code int) string {
	t.Helper()
	_ = p.Wait(ContextFor(t, 3*Timeout)) // The exit code is checked below.
	if p.ExitCode() != code {
		t.Fatalf("the exit code is %d, want %d:\n%s", p.ExitCode(), code, p.Log())
	}
	return p.Log()
}

// KillGroup kills a process that is still running, along with the children that it started.
func KillGroup(p *localfleet.Process) {
	select {
	case <-p.Done():
	default:
		_ = syscall.Kill(-p.PID(), syscall.SIGKILL)
		<-p.Done()
	}
}

// ChildOf returns the ID of a child of a process.
func ChildOf(t *testing.T, parent int) int {
	t.Helper()
	for _, path := range must.Get(filepath.Glob("/proc/[0-9]*/stat"))(t) {
		stat, _ := os.ReadFile(path) // The process may have exited.
		_, after, _ := strings.Cut(string(stat), ") ")
		if fields := strings.Fields(after); len(fields) > 1 && fields[1] == strconv.Itoa(parent) {
			return must.Get(strconv.Atoi(strings.Split(path, "/")[2]))(t)
		}
	}
	t.Fatalf("process %d has no child", parent)
	panic("not reached")
}

// Suspend sends SIGSTOP to a process and waits until all its threads have stopped, because they can keep serving for a
// while after the signal. Unlike localfleet.Process.Signal, it also works for a process that is not a child of the test.
func Suspend(t *testing.T, pid int) {
	t.Helper()
	must.NoError(t, syscall.Kill(pid, syscall.SIGSTOP))
	must.NoError(t, localfleet.Eventually(Context(t), func(context.Context) error {
		for _, path := range must.Get(filepath.Glob(fmt.Sprintf("/proc/%d/task/*/status", pid)))(t) {
			status, err := os.ReadFile(path) // The thread may have exited.
			if err == nil && !strings.Contains(string(status), "(stopped)") {
				return fmt.Errorf("a thread of process %d is still running", pid)
			}
		}
		return nil
	}))
}

// ResidentKB returns the resident memory of a process.
func ResidentKB(t *testing.T, pid int) (kb int) {
	t.Helper()
	for line := range strings.Lines(string(ReadFile(t, fmt.Sprintf("/proc/%d/status", pid)))) {
		if n, _ := fmt.Sscanf(line, "VmRSS: %d kB", &kb); n == 1 {
			return kb
		}
	}
	t.Fatalf("process %d has no VmRSS", pid)
	return 0
}
