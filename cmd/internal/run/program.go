package run

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"runtime"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/rollcall-fleet/rollcall/internal/sys/subprocess"
)

// exit is how a program ended.
type exit struct {
	code int    // 128 and the signal's number when a signal ended it
	text string // "exit status 3", "signal: killed"
}

func exitOf(state *os.ProcessState) exit {
	e := exit{state.ExitCode(), state.String()}
	if status, ok := state.Sys().(syscall.WaitStatus); ok && status.Signaled() {
		e.code = 128 + int(status.Signal())
	}
	return e
}

// codeOf is the exit code for a program that did not start.
func codeOf(err error) int {
	switch {
	case errors.Is(err, fs.ErrNotExist), errors.Is(err, exec.ErrNotFound):
		return exitNotFound
	case errors.Is(err, syscall.EAGAIN), errors.Is(err, syscall.ENOMEM), errors.Is(err, syscall.EMFILE), errors.Is(err, syscall.ENFILE):
		return exitFailed // this machine lacks resources; the program may be fine
	default:
		return exitCannot
	}
}

// program is a running child process, the leader of its own process group.
type program struct {
	cmd     *exec.Cmd
	ended   chan exit // capacity one
	orphans []int     // of this process before the program started
	inner   *inner
}

// ownPrefix begins the name of each variable of rollcall.
const ownPrefix = "ROLLCALL_"

// withoutOwn drops the variables that configure rollcall: they may be secret, and would
// configure a rollcall that a program starts.
func withoutOwn(env []string) []string {
	return slices.DeleteFunc(env, func(v string) bool { return strings.HasPrefix(v, ownPrefix) })
}

// environment is that of the program and of commands that check it: this process's, with the
// program's identity in the fleet in place of rollcall's own variables. Those that are also flags are
// there twice: by the copy, a rollcall that the program starts knows them from its own settings.
func (e *Endpoint) environment() []string {
	env := append(withoutOwn(os.Environ()), ownPrefix+"ID="+e.id.String())
	for _, v := range []string{"SERVICE=" + e.Service.Name, "ADDRESS=" + e.Address.String()} {
		env = append(env, ownPrefix+v, ownPrefix+"RUN_"+v)
	}
	return env
}

// find returns an error if there is no such program, or no interpreter for it.
func (o *Options) find() error {
	path, err := exec.LookPath(o.Program[0])
	if err == nil {
		err = checkScript(path)
	}
	if words := strings.Fields(o.Program[0]); err != nil && len(o.Program) == 1 && len(words) > 1 {
		err = fmt.Errorf("%w: want the program and its arguments as a list, such as [%s]", err, strings.Join(words, ", "))
	}
	if err != nil {
		return fmt.Errorf("start the program: %w", err)
	}
	return nil
}

func startProgram(o *Options, inner *inner) (process, error) {
	if err := o.find(); err != nil {
		return nil, err
	}
	cmd := exec.Command(o.Program[0], o.Program[1:]...)
	if o.Stdin != nil {
		cmd.Stdin = o.Stdin
	}
	if o.Stdout != nil {
		cmd.Stdout = o.Stdout
	}
	if o.Stderr != nil {
		cmd.Stderr = o.Stderr
	}
	cmd.SysProcAttr = sysProcAttr()
	cmd.Env = append(o.environment(), inner.variable()...)
	p := &program{cmd: cmd, ended: make(chan exit, 1), orphans: subprocess.Orphans(), inner: inner}
	started := make(chan error, 1)
	go p.run(started)
	err := <-started
	if errors.Is(err, syscall.ENOEXEC) {
		err = fmt.Errorf("%w: it is no program for this machine, nor a script whose first line names an interpreter, such as #!/bin/sh", err)
	}
	if err != nil {
		return nil, fmt.Errorf("start the program: %w", err)
	}
	return p, nil
}

func (p *program) run(started chan<- error) {
	// The death signal of sysProcAttr is tied to the thread that starts the process.
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	err := subprocess.Start(p.cmd)
	started <- err
	if err == nil {
		_ = subprocess.Wait(p.cmd) // the result is in ProcessState
		p.ended <- exitOf(p.cmd.ProcessState)
	}
}

func (p *program) pid() int           { return p.cmd.Process.Pid }
func (p *program) done() <-chan exit  { return p.ended }
func (p *program) signal(s os.Signal) { _ = p.cmd.Process.Signal(s) } // an error means that the program has just ended
func (p *program) kill()              { p.signalGroup(syscall.SIGKILL) }

// signalGroup reports whether the group still has a process.
func (p *program) signalGroup(s syscall.Signal) bool {
	return !errors.Is(syscall.Kill(-p.pid(), s), syscall.ESRCH)
}

// leaveWithin is how long what a program has started may take to end after it: a pipe's reader, say.
const leaveWithin = time.Second

func (p *program) left() (pid int) {
	// What registers another port is no server, and ends when it is swept.
	known := func(pid int) bool { return slices.Contains(p.orphans, pid) || p.inner.has(pid) }
	for end := time.Now().Add(leaveWithin); ; time.Sleep(sweepEvery) {
		orphans := slices.DeleteFunc(subprocess.Orphans(), known)
		if len(orphans) == 0 {
			return 0
		}
		if time.Now().After(end) {
			return orphans[0]
		}
	}
}

// sweepEvery is the interval at which sweep checks whether the group is empty.
const sweepEvery = 10 * time.Millisecond

// sweep stops the processes that a program left in its group when it ended: children of a
// shell, or of a main process that crashed, which may still listen on the port.
func (p *program) sweep(patience time.Duration) {
	if !p.signalGroup(syscall.SIGTERM) {
		return
	}
	for end := time.Now().Add(patience); time.Now().Before(end); time.Sleep(sweepEvery) {
		// As process 1 of a container, this process is the parent of all orphans.
		_, _ = syscall.Wait4(-p.pid(), nil, syscall.WNOHANG, nil)
		if !p.signalGroup(0) {
			return
		}
	}
	p.kill()
}
