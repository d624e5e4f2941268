package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/rollcall-fleet/rollcall/e2e/harness/binaries"
	"github.com/rollcall-fleet/rollcall/e2e/harness/netns"
	"github.com/rollcall-fleet/rollcall/internal/localfleet"
)

// stepTimeout limits one command, and the start or stop of one process. It is generous, for a busy machine.
const stepTimeout = time.Minute

// processID identifies a long-running process by its machine and its job there, such as "agent".
type processID struct {
	machine machine
	job     string
}

// lab runs processes on the simulated machines. It is not safe for concurrent use.
type lab struct {
	dir      string // Holds the logs, and a directory for each machine's disk.
	rollcall string // Path of the rollcall binary.
	network  *netns.Net
	running  map[processID]*localfleet.Process // The processes that have not been killed or stopped on purpose.
}

// newLab creates the machines. The caller must call close.
func newLab(ctx context.Context, dir string) (*lab, error) {
	rollcall, err := binaries.Build(ctx, filepath.Join(dir, "bin"))
	if err != nil {
		return nil, err
	}
	l := &lab{dir: dir, rollcall: rollcall, running: make(map[processID]*localfleet.Process)}
	if err := l.prepareEngines(); err != nil {
		return nil, err
	}
	if l.network, err = netns.New(ctx, int(numMachines)); err != nil {
		return nil, err
	}
	return l, nil
}

// close kills every process and removes the machines.
func (l *lab) close() error {
	for id := range l.running {
		l.kill(id)
	}
	return l.network.Close()
}

func (l *lab) disk(m machine) string       { return filepath.Join(l.dir, "disks", m.String()) }
func (l *lab) machineDir(m machine) string { return filepath.Join(l.disk(m), "machine") }
func (l *lab) dataDir(m machine) string    { return filepath.Join(l.disk(m), "data") }

// environment keeps a process away from the real machine's fleet, temporary directory and HTTP proxy.
func (l *lab) environment(m machine) []string {
	return []string{"ROLLCALL_JOINED=" + l.machineDir(m), "TMPDIR=" + l.dir, "no_proxy=*", "NO_PROXY=*"}
}

// start starts a long-running process. All processes with the same ID append to the same log.
func (l *lab) start(id processID, program string, args ...string) error {
	path, args := l.network.Command(int(id.machine), program, args...)
	name := id.machine.String() + "-" + id.job
	p, err := localfleet.Start(localfleet.Command{
		Name:    name,
		Path:    path,
		Args:    args,
		Dir:     l.dir,
		Env:     l.environment(id.machine),
		LogFile: filepath.Join(l.dir, name+".log"),
	})
	if err == nil {
		l.running[id] = p
	}
	return err
}

// kill kills a process, if it is running. The kernel then kills the Envoy or the application that it has started.
func (l *lab) kill(id processID) {
	_ = l.end(context.Background(), id, syscall.SIGKILL) // After a timeout, the process is killed again.
}

func (l *lab) killAllOn(m machine) {
	for id := range l.running {
		if id.machine == m {
			l.kill(id)
		}
	}
}

// stop sends SIGTERM to a process, if it is running, and waits until it has exited. The exit code does not matter,
// because a drain may rightly time out during another fault.
func (l *lab) stop(ctx context.Context, id processID) error { return l.end(ctx, id, syscall.SIGTERM) }

// end sends a signal to a process, if it is running, and waits for its exit. In an engine's namespaces, the program is a
// child of nsenter, which would die of the signal instead of passing it on, and would not wait for the program.
func (l *lab) end(ctx context.Context, id processID, sig syscall.Signal) error {
	p := l.running[id]
	if p == nil {
		return nil
	}
	delete(l.running, id)
	ctx, cancel := context.WithTimeout(ctx, stepTimeout)
	defer cancel()
	name, _ := os.ReadFile(fmt.Sprintf("/proc/%d/comm", p.PID()))
	children := childrenOf(p)
	// The errors below only mean that a process has exited already.
	if string(name) == "nsenter\n" && len(children) > 0 {
		_ = syscall.Kill(children[0], sig)
		_ = p.Signal(syscall.SIGCONT) // nsenter is paused together with its child.
	} else {
		_ = p.Signal(sig)
	}
	if err := p.Wait(ctx); ctx.Err() != nil {
		return err
	}
	return nil
}

// signal sends a signal to a process and to its children, such as the Envoy under `rollcall envoy run`.
func (l *lab) signal(id processID, sig syscall.Signal) error {
	p := l.running[id]
	errs := []error{p.Signal(sig)}
	for _, pid := range childrenOf(p) {
		errs = append(errs, syscall.Kill(pid, sig))
	}
	return errors.Join(errs...)
}

func childrenOf(p *localfleet.Process) (pids []int) {
	lists, _ := filepath.Glob(fmt.Sprintf("/proc/%d/task/*/children", p.PID())) // The pattern is valid.
	for _, list := range lists {
		children, _ := os.ReadFile(list) // The thread may have exited.
		for child := range strings.FieldsSeq(string(children)) {
			if pid, err := strconv.Atoi(child); err == nil {
				pids = append(pids, pid)
			}
		}
	}
	return pids
}

// checkNoneExited returns an error if a process has exited by itself. It skips the machines in ignored.
func (l *lab) checkNoneExited(ignored map[machine]bool) error {
	for id, p := range l.running {
		select {
		case <-p.Done():
			if !ignored[id.machine] {
				return fmt.Errorf("%s exited by itself with code %d:\n%s", p.Name, p.ExitCode(), p.Tail(15))
			}
		default:
		}
	}
	return nil
}

// command runs a rollcall command on a machine, and returns its standard output.
func (l *lab) command(ctx context.Context, m machine, args ...string) (string, error) {
	return l.output(ctx, m, append([]string{l.rollcall}, args...)...)
}

// output runs a command line on a machine, and returns its standard output.
func (l *lab) output(ctx context.Context, m machine, line ...string) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, stepTimeout)
	defer cancel()
	path, all := l.network.Command(int(m), line[0], line[1:]...)
	cmd := exec.CommandContext(ctx, path, all...)
	cmd.Env = append(os.Environ(), l.environment(m)...)
	cmd.WaitDelay = time.Second // A child of nsenter survives the timeout, and keeps the output open.
	var stdout, stderr strings.Builder
	cmd.Stdout, cmd.Stderr = &stdout, &stderr
	if err := cmd.Run(); err != nil {
		return stdout.String(), fmt.Errorf("%s on %s: %w\n%s%s", strings.Join(line, " "), m, err, &stdout, &stderr)
	}
	return stdout.String(), nil
}
