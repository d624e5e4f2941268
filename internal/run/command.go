package run

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"os"
	"os/exec"
	"syscall"
	"time"

	"github.com/rollcall-fleet/rollcall/internal/sys/subprocess"
)

const (
	// maxOutput is how many trailing bytes of a failed check's output are kept.
	maxOutput = 200

	// outputTimeout limits reading the remaining output after the command has exited, because a process that left the
	// process group may keep the pipe open.
	outputTimeout = 100 * time.Millisecond
)

// checkExec returns a check that runs command in a shell. The shell gets its own process group, which is killed when
// the command exits or ctx is done.
func checkExec(command string, env []string) func(context.Context) error {
	return func(ctx context.Context) error {
		output, err := runCommand(ctx, command, env)
		switch {
		case err == nil:
			return nil
		case ctx.Err() != nil:
			return fmt.Errorf("%s: %w", command, ctx.Err())
		case len(output) > 0:
			return fmt.Errorf("%s: %w: %s", command, err, bytes.TrimSpace(output))
		default:
			return fmt.Errorf("%s: %w", command, err)
		}
	}
}

func runCommand(ctx context.Context, command string, env []string) (output tailBuffer, err error) {
	r, w, err := os.Pipe()
	if err != nil {
		return nil, err
	}
	defer r.Close()
	cmd := exec.CommandContext(ctx, "/bin/sh", "-c", command)
	cmd.Env = env
	cmd.Stdout, cmd.Stderr = w, w // With an *os.File, Wait only waits for the shell and not for the pipe to close.
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	endGroup := func() error { return syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL) }
	cmd.Cancel = endGroup
	err = subprocess.Start(cmd)
	w.Close()
	if err != nil {
		return nil, err
	}
	read := make(chan struct{})
	go func() {
		defer close(read)
		_, _ = io.Copy(&output, r) // Returns at EOF or at the read deadline.
	}()
	err = subprocess.Wait(cmd)
	_ = endGroup() // Kill anything that the command left running.
	_ = r.SetReadDeadline(time.Now().Add(outputTimeout))
	<-read
	output.readRemaining(r)
	return output, err
}

// tailBuffer keeps the last maxOutput bytes written to it.
type tailBuffer []byte

func (w *tailBuffer) Write(p []byte) (int, error) {
	all := append(*w, p...)
	*w = all[max(0, len(all)-maxOutput):]
	return len(p), nil
}

// readRemaining reads what is already in the pipe r without blocking. On a busy machine, the read deadline can pass
// before anything has been read.
func (w *tailBuffer) readRemaining(r *os.File) {
	_ = r.SetReadDeadline(time.Time{})
	conn, err := r.SyscallConn()
	if err != nil {
		return
	}
	_ = conn.Read(func(fd uintptr) bool {
		all := make([]byte, 64<<10) // The capacity of a pipe.
		n, _ := syscall.Read(int(fd), all)
		_, _ = w.Write(all[:max(n, 0)])
		return true
	})
}
