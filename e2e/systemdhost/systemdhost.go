// Package systemdhost boots systemd in Linux namespaces, on top of this machine's files, for the end-to-end tests.
// Tests can install units and packages as on a real host, and all changes are discarded afterwards. It requires root
// and systemd.
package systemdhost

import (
	"bytes"
	"context"
	_ "embed"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"
)

//go:embed boot.sh
var bootScript string

// Machine is a running instance of systemd. It shares the clock and the kernel with the real machine, and also the
// network unless Options.PrivateNetwork is set.
type Machine struct {
	init   *exec.Cmd
	exited chan struct{}
	log    bytes.Buffer // Output of systemd. Read it only after exited is closed.
	cgroup string
}

// Options configures Boot.
type Options struct {
	Dir            string // An empty directory, on which the in-memory file system for the machine's writes is mounted.
	PrivateNetwork bool   // If true, the machine gets its own network namespace, with only a loopback device.
}

// Boot starts systemd and waits until services can be started. The caller must call Kill when it is done.
func Boot(ctx context.Context, o Options) (*Machine, error) {
	if os.Geteuid() != 0 {
		return nil, errors.New("a machine with systemd requires root: run the tests as root")
	}
	if _, err := os.Stat("/lib/systemd/systemd"); err != nil {
		return nil, fmt.Errorf("systemd must be installed on this machine (Debian: systemd): %w", err)
	}
	m := &Machine{}
	if err := m.start(o); err != nil {
		return nil, errors.Join(fmt.Errorf("namespaces for systemd: %w", err), m.removeCgroup())
	}
	for {
		out, err := m.Run(ctx, "systemctl", "is-system-running")
		if state := strings.TrimSpace(out); state == "running" || state == "degraded" {
			return m, nil
		}
		select {
		case <-time.After(50 * time.Millisecond):
		case <-ctx.Done():
			return nil, fmt.Errorf("boot systemd: %w: %w\n%s", ctx.Err(), err, m.Kill())
		}
	}
}

func (m *Machine) start(o Options) error {
	hierarchy := "/sys/fs/cgroup"
	if _, err := os.Stat(hierarchy + "/unified"); err == nil { // Hybrid layout with cgroup v1 and v2.
		hierarchy += "/unified"
	}
	var err error
	if m.cgroup, err = os.MkdirTemp(hierarchy, "rollcall-test-"); err != nil {
		return err
	}
	m.init = exec.Command("/bin/sh", "-c", bootScript, bootScript, o.Dir, m.cgroup)
	m.init.Stdout, m.init.Stderr = &m.log, &m.log
	m.init.SysProcAttr = &syscall.SysProcAttr{
		Setsid: true, Pdeathsig: syscall.SIGKILL,
		Cloneflags: syscall.CLONE_NEWPID | syscall.CLONE_NEWNS | syscall.CLONE_NEWIPC | syscall.CLONE_NEWUTS,
	}
	if o.PrivateNetwork {
		m.init.SysProcAttr.Cloneflags |= syscall.CLONE_NEWNET
	}
	m.exited = make(chan struct{})
	started := make(chan error, 1)
	// Lock the thread, because the kernel sends the parent-death signal when the thread that started the child exits,
	// even if this process is still running.
	go func() {
		runtime.LockOSThread()
		defer runtime.UnlockOSThread()
		defer close(m.exited)
		err := m.init.Start()
		started <- err
		if err == nil {
			_ = m.init.Wait()
		}
	}()
	return <-started
}

// Run runs a command on the machine and returns its combined output.
func (m *Machine) Run(ctx context.Context, command ...string) (string, error) {
	return m.RunWithInput(ctx, nil, command...)
}

// RunWithInput is like Run, but passes input on stdin.
func (m *Machine) RunWithInput(ctx context.Context, input []byte, command ...string) (string, error) {
	args := append([]string{"--target", strconv.Itoa(m.init.Process.Pid), "--all", "--root", "--wd", "env", "-i",
		"PATH=/usr/sbin:/usr/bin:/sbin:/bin", "HOME=/root", "LANG=C.UTF-8"}, command...)
	cmd := exec.CommandContext(ctx, "nsenter", args...)
	cmd.Stdin = bytes.NewReader(input)
	cmd.WaitDelay = time.Second
	out, err := cmd.CombinedOutput()
	if err != nil {
		err = fmt.Errorf("%s: %w: %s", strings.Join(command, " "), err, bytes.TrimSpace(out))
	}
	return string(out), err
}

// Write writes a file on the machine, creating its directory if necessary.
func (m *Machine) Write(ctx context.Context, path string, mode fs.FileMode, content []byte) error {
	_, err := m.RunWithInput(ctx, content, "install", "-D", "-m", fmt.Sprintf("%o", mode), "/dev/stdin", path)
	return err
}

// Pause freezes all processes of the machine, including systemd, for d.
func (m *Machine) Pause(d time.Duration) error {
	freeze := filepath.Join(m.cgroup, "cgroup.freeze")
	if err := os.WriteFile(freeze, []byte("1"), 0o600); err != nil {
		return err
	}
	time.Sleep(d)
	return os.WriteFile(freeze, []byte("0"), 0o600)
}

// Kill kills all processes of the machine and returns systemd's output.
func (m *Machine) Kill() string {
	_ = m.init.Process.Kill() // It may have exited already.
	<-m.exited
	if err := m.removeCgroup(); err != nil {
		return m.log.String() + "\n" + err.Error()
	}
	return m.log.String()
}

func (m *Machine) removeCgroup() error {
	var dirs []string
	err := filepath.WalkDir(m.cgroup, func(path string, d fs.DirEntry, err error) error {
		if err == nil && d.IsDir() {
			dirs = append(dirs, path)
		}
		return err
	})
	for _, dir := range slices.Backward(dirs) {
		err = errors.Join(err, syscall.Rmdir(dir))
	}
	return err
}
