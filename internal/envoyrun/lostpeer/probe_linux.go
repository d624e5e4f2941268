package lostpeer

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"github.com/rollcall-fleet/rollcall/internal/sys/subprocess"
)

const (
	// probeName is the program name under which this binary only tries pidfd_getfd.
	probeName = "rollcall-try-pidfd-getfd"
	// probeTimeout ends a probe that hangs, as it does if a filter kills only the calling thread.
	probeTimeout = 20 * time.Second
)

// The probe runs before main, so that it works in every binary that can call Watch, including tests.
func init() {
	if len(os.Args) != 1 || os.Args[0] != probeName {
		return
	}
	if err := borrowOwnStdin(); err != nil {
		os.Exit(1)
	}
	os.Exit(0)
}

func borrowOwnStdin() error {
	// Unlike RLIMIT_CORE, this also prevents a core dump that is piped to a program such as systemd-coredump.
	if err := unix.Prctl(unix.PR_SET_DUMPABLE, 0, 0, 0, 0); err != nil {
		return err
	}
	self, err := unix.PidfdOpen(os.Getpid(), 0)
	if err != nil {
		return err
	}
	_, err = unix.PidfdGetfd(self, unix.Stdin, 0)
	return err
}

// probe returns an error unless a child process, which inherits any seccomp filter, can call pidfd_getfd.
func probe(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	cmd := exec.CommandContext(ctx, "/proc/self/exe") // This link still works after an upgrade has replaced the file.
	cmd.Args = []string{probeName}
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true} // Ctrl-C must not look like a denial.
	if err := subprocess.Run(cmd); err != nil {
		return fmt.Errorf("a trial call failed: %w", err)
	}
	return nil
}
