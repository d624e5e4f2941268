// Package localfleet runs a fleet of real processes on this machine and observes it from the outside, as a user would.
// It starts and stops rollcall commands, sends requests through Envoy, and reads the HTTP API and Envoy's admin
// interface.
//
// It has only what the demo needs. Package e2e/harness/testfleet extends it for tests and benchmarks.
package localfleet

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"runtime"
	"strings"
	"syscall"
	"time"

	"github.com/rollcall-fleet/rollcall/internal/sys/subprocess"
	"github.com/rollcall-fleet/rollcall/internal/util/backoff"
)

// Command describes a process to start.
type Command struct {
	Name    string // Name used in error messages.
	Path    string // Path of the executable.
	Args    []string
	Dir     string   // Working directory. If empty, it is inherited from this process.
	Env     []string // Variables to add to this process's environment.
	LogFile string   // File to which stdout and stderr are appended.
}

// Process is a child process. On Linux it does not outlive this process. It is safe for concurrent use.
type Process struct {
	Name    string
	LogFile string
	Started time.Time // Time just before the process was started.

	cmd  *exec.Cmd
	done chan struct{} // Closed once the process has been reaped.
	err  error         // Result of waiting for the process. Read it only after done is closed.
}

// Start starts c in a new process group, so that Ctrl-C in the terminal reaches only this process, which can then stop
// its children in order.
func Start(c Command) (*Process, error) {
	if err := checkLocalCA(c); err != nil {
		return nil, fmt.Errorf("start %s: %w", c.Name, err)
	}
	log, err := os.OpenFile(c.LogFile, os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
	if err != nil {
		return nil, fmt.Errorf("log of %s: %w", c.Name, err)
	}
	cmd := exec.Command(c.Path, c.Args...)
	cmd.Dir, cmd.Env = c.Dir, append(os.Environ(), c.Env...)
	cmd.Stdout, cmd.Stderr = log, log
	cmd.SysProcAttr = childAttr()
	p := &Process{
		Name:    c.Name,
		LogFile: c.LogFile,
		Started: time.Now(),
		cmd:     cmd,
		done:    make(chan struct{}),
	}
	started := make(chan error, 1)
	go p.run(log, started)
	if err := <-started; err != nil {
		return nil, fmt.Errorf("start %s: %w", c.Name, err)
	}
	return p, nil
}

// run starts and reaps the child on one locked OS thread, because the kernel sends the parent-death signal when the
// thread that started the child exits, even if the parent process is still running.
func (p *Process) run(log *os.File, started chan<- error) {
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	defer log.Close()
	if err := subprocess.Start(p.cmd); err != nil {
		started <- err
		return
	}
	started <- nil
	p.err = subprocess.Wait(p.cmd)
	_ = syscall.Kill(-p.cmd.Process.Pid, syscall.SIGKILL) // Kill anything left in its process group.
	close(p.done)
}

// PID returns the process id.
func (p *Process) PID() int { return p.cmd.Process.Pid }

// Signal sends sig to the process but not to its children. On Linux, it returns from SIGSTOP only when the process is
// suspended, because on a busy machine some threads keep running for a while after the signal has been sent.
func (p *Process) Signal(sig syscall.Signal) error {
	if err := p.cmd.Process.Signal(sig); err != nil {
		return fmt.Errorf("signal %s: %w", p.Name, err)
	}
	if sig == syscall.SIGSTOP {
		return p.awaitSuspended()
	}
	return nil
}

// Kill sends SIGKILL and waits until the process has been reaped.
func (p *Process) Kill() {
	_ = p.cmd.Process.Kill() // It may have exited already.
	<-p.done
}

// Stop sends SIGTERM and waits for the process to exit. If ctx is done first, it kills the process. It returns an error
// unless the process exited by itself with code 0.
func (p *Process) Stop(ctx context.Context) error {
	if err := p.Signal(syscall.SIGTERM); err != nil && !errors.Is(err, os.ErrProcessDone) {
		return err
	}
	return p.Wait(ctx)
}

// Wait waits for the process to exit, and returns an error unless the exit code is 0. If ctx is done first, it kills
// the process.
func (p *Process) Wait(ctx context.Context) error {
	select {
	case <-p.done:
	case <-ctx.Done():
		p.Kill()
		return fmt.Errorf("%s did not exit in time and was killed: %w", p.Name, context.Cause(ctx))
	}
	if p.err != nil {
		return fmt.Errorf("%s ended: %w", p.Name, p.err)
	}
	return nil
}

// Done returns a channel that is closed once the process has exited.
func (p *Process) Done() <-chan struct{} { return p.done }

// ExitCode returns the exit code, or -1 if the process is still running or was terminated by a signal.
func (p *Process) ExitCode() int {
	select {
	case <-p.done:
		return p.cmd.ProcessState.ExitCode()
	default:
		return -1
	}
}

// Log returns what the process has written so far.
func (p *Process) Log() string {
	b, err := os.ReadFile(p.LogFile)
	if err != nil {
		return err.Error()
	}
	return string(b)
}

// Tail returns the last n lines of the log.
func (p *Process) Tail(n int) string {
	lines := strings.Split(strings.TrimRight(p.Log(), "\n"), "\n")
	return strings.Join(lines[max(0, len(lines)-n):], "\n")
}

// Await polls check until it returns nil. If ctx is done or the process exits first, Await returns an error that
// includes check's last error.
func (p *Process) Await(ctx context.Context, check func(context.Context) error) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	return Eventually(ctx, func(ctx context.Context) error {
		err := check(ctx)
		select {
		case <-p.done:
			cancel(fmt.Errorf("%s ended with exit code %d:\n%s", p.Name, p.ExitCode(), p.Tail(15)))
		default:
		}
		return err
	})
}

// Eventually polls check until it returns nil. The interval is 5% of the time waited so far, between 5 and 100 ms, so
// that concurrent pollers leave CPU time for the processes they are waiting for.
//
// If ctx is done first, the error includes the cause and check's last error. If ctx interrupted the last call, the
// error of the previous call is reported instead.
func Eventually(ctx context.Context, check func(context.Context) error) error {
	began := time.Now()
	var last error
	for {
		err := check(ctx)
		if err == nil {
			return nil
		}
		if last == nil || ctx.Err() == nil {
			last = err
		}
		pause := min(max(time.Since(began)/20, 5*time.Millisecond), 100*time.Millisecond)
		if backoff.Sleep(ctx, pause) != nil {
			return fmt.Errorf("%w; last: %w", context.Cause(ctx), last)
		}
	}
}
