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

// exitStatus describes how a program exited.
type exitStatus struct {
	code int    // Exit code, or 128 plus the signal number if a signal killed it.
	text string // For example "exit status 3" or "signal: killed".
}

func exitStatusOf(state *os.ProcessState) exitStatus {
	e := exitStatus{state.ExitCode(), state.String()}
	if status, ok := state.Sys().(syscall.WaitStatus); ok && status.Signaled() {
		e.code = 128 + int(status.Signal())
	}
	return e
}

// startErrorCode returns the exit code to use when the program could not be started.
func startErrorCode(err error) int {
	switch {
	case errors.Is(err, fs.ErrNotExist), errors.Is(err, exec.ErrNotFound):
		return exitNotFound
	case errors.Is(err, syscall.EAGAIN), errors.Is(err, syscall.ENOMEM),
		errors.Is(err, syscall.EMFILE), errors.Is(err, syscall.ENFILE):
		return exitFailed // The machine is out of resources. The program itself may be fine.
	default:
		return exitCannotExecute
	}
}

// program is a running child process, the leader of its own process group.
//
// The program may start processes of its own. One that outlives its parent is an orphan. On Linux, rollcall run becomes
// the parent of such orphans, because it is either a subreaper (see subprocess.Adopt) or process 1 of a container.
type program struct {
	cmd   *exec.Cmd
	ended chan exitStatus // Receives the exit status. Its capacity is one.
	// The PIDs of the orphans that existed before the program started, and so are not the program's.
	earlierOrphans []int
	// The `rollcall register` commands that the program has started, for example for a second port. May be nil.
	nested *nestedRegistrations
}

// envPrefix starts the name of every rollcall environment variable.
const envPrefix = "ROLLCALL_"

// withoutRollcallEnv removes rollcall's variables from env. They may contain secrets, and they would also configure any
// rollcall command that the program runs.
func withoutRollcallEnv(env []string) []string {
	return slices.DeleteFunc(env, func(v string) bool { return strings.HasPrefix(v, envPrefix) })
}

// environment returns the environment for the program and for health checks that run a command. It is this process's
// environment, with rollcall's settings replaced by the program's identity in the fleet.
//
// If the program runs another rollcall command, that command would mistake ROLLCALL_SERVICE and ROLLCALL_ADDRESS for
// its own flags. So each has a copy, such as ROLLCALL_RUN_SERVICE, and rollcall ignores a variable that equals its
// copy.
func (e *Endpoint) environment() []string {
	env := append(withoutRollcallEnv(os.Environ()), envPrefix+"ID="+e.id.String())
	for _, v := range []string{"SERVICE=" + e.Service.Name, "ADDRESS=" + e.Address.String()} {
		env = append(env, envPrefix+v, envPrefix+"RUN_"+v)
	}
	return env
}

// checkProgram returns an error if the program or its interpreter does not exist.
func (o *Options) checkProgram() error {
	path, err := exec.LookPath(o.Program[0])
	if err == nil {
		err = checkScript(path)
	}
	// A single argument that contains spaces is probably a whole command line that was not split into words.
	if words := strings.Fields(o.Program[0]); err != nil && len(o.Program) == 1 && len(words) > 1 {
		err = fmt.Errorf("%w: want the program and its arguments as a list, such as [%s]", err, strings.Join(words, ", "))
	}
	if err != nil {
		return fmt.Errorf("start the program: %w", err)
	}
	return nil
}

func startProgram(o *Options, nested *nestedRegistrations) (process, error) {
	if err := o.checkProgram(); err != nil {
		return nil, err
	}
	args := withActivatedSockets(o.Program)
	cmd := exec.Command(args[0], args[1:]...)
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
	cmd.Env = append(o.environment(), nested.env()...)
	p := &program{
		cmd:            cmd,
		ended:          make(chan exitStatus, 1),
		earlierOrphans: subprocess.Orphans(),
		nested:         nested,
	}
	started := make(chan error, 1)
	go p.run(started)
	err := <-started
	if errors.Is(err, syscall.ENOEXEC) {
		err = fmt.Errorf("%w: it is neither a binary for this machine nor a script that starts with a line such as "+
			"#!/bin/sh", err)
	}
	if err != nil {
		return nil, fmt.Errorf("start the program: %w", err)
	}
	return p, nil
}

func (p *program) run(started chan<- error) {
	// The kernel sends Pdeathsig when the thread that started the child exits, so keep that thread alive.
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	err := subprocess.Start(p.cmd)
	started <- err
	if err == nil {
		_ = subprocess.Wait(p.cmd) // The result is in ProcessState.
		p.ended <- exitStatusOf(p.cmd.ProcessState)
	}
}

func (p *program) pid() int                { return p.cmd.Process.Pid }
func (p *program) done() <-chan exitStatus { return p.ended }

// signal ignores errors, because an error means that the program has just exited.
func (p *program) signal(s os.Signal) { _ = p.cmd.Process.Signal(s) }
func (p *program) kill()              { p.signalGroup(syscall.SIGKILL) }

// signalGroup signals the program's process group and reports whether the group still has any process.
func (p *program) signalGroup(s syscall.Signal) bool {
	return !errors.Is(syscall.Kill(-p.pid(), s), syscall.ESRCH)
}

// orphanExitTimeout is how long the program's orphans may take to exit after the program does. For example, if the
// program pipes its output to a logger, the logger exits a moment later.
const orphanExitTimeout = time.Second

// survivingOrphanPID returns the PID of an orphan that the program left running when it exited, or 0 if there is none.
// It waits up to orphanExitTimeout for the orphans to exit. A survivor suggests that the program has daemonized, and
// the error message tells the user which process to stop.
func (p *program) survivingOrphanPID() (pid int) {
	// Ignore earlier orphans, and `rollcall register` commands, which are not daemons and which stopGroup will stop.
	isIgnored := func(pid int) bool { return slices.Contains(p.earlierOrphans, pid) || p.nested.hasPID(pid) }
	for end := time.Now().Add(orphanExitTimeout); ; time.Sleep(exitPollInterval) {
		orphans := slices.DeleteFunc(subprocess.Orphans(), isIgnored)
		if len(orphans) == 0 {
			return 0
		}
		if time.Now().After(end) {
			return orphans[0]
		}
	}
}

// exitPollInterval is how often to check whether the program's orphans have exited.
const exitPollInterval = 10 * time.Millisecond

// stopGroup stops the orphans in the program's process group after the program has exited, such as the children of a
// shell or of a crashed main process. They may still be listening on the port.
func (p *program) stopGroup(timeout time.Duration) {
	if !p.signalGroup(syscall.SIGTERM) {
		return
	}
	for end := time.Now().Add(timeout); time.Now().Before(end); time.Sleep(exitPollInterval) {
		// Reap exited orphans. As process 1 of a container, this process is their parent.
		_, _ = syscall.Wait4(-p.pid(), nil, syscall.WNOHANG, nil)
		if !p.signalGroup(0) { // Signal 0 only tests whether the group still exists.
			return
		}
	}
	p.kill()
}
