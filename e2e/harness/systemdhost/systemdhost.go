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
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"github.com/rollcall-fleet/rollcall/e2e/harness/netns"
)

//go:embed boot.sh
var bootScript string

// Machine is a running instance of systemd. It shares the clock and the kernel with the real machine, and also the
// network unless Options selects another.
type Machine struct {
	options Options
	thread  chan func() // See serveThread.
	discard sync.Once   // Closes thread.

	init   *exec.Cmd
	log    bytes.Buffer // Output of systemd. Read it only after powerOff.
	cgroup string
}

// Options configures Boot.
type Options struct {
	Dir            string // An empty directory, on which the in-memory file system for the machine's writes is mounted.
	PrivateNetwork bool   // If true, the machine gets its own network namespace, with only a loopback device.
	Network        string // The name of an existing network namespace to use instead, as in ip netns.
}

// Boot starts systemd and waits until services can be started. The caller must call Kill when it is done.
func Boot(ctx context.Context, o Options) (*Machine, error) {
	if os.Geteuid() != 0 {
		return nil, errors.New("a machine with systemd requires root: run the tests as root")
	}
	if _, err := os.Stat("/lib/systemd/systemd"); err != nil {
		return nil, fmt.Errorf("systemd must be installed on this machine (Debian: systemd): %w", err)
	}
	m := &Machine{options: o, thread: make(chan func())}
	netns.GoOnDisposableThread(m.serveThread)
	if err := m.onThread(m.prepareThread); err != nil {
		close(m.thread)
		return nil, fmt.Errorf("namespaces for systemd: %w", err)
	}
	if err := m.boot(ctx); err != nil {
		return nil, fmt.Errorf("%w\n%s", err, m.Kill())
	}
	return m, nil
}

// Reboot kills all processes, as a power cut would, and boots again with the same files. It starts the enabled units.
func (m *Machine) Reboot(ctx context.Context) error {
	if err := m.powerOff(); err != nil {
		return err
	}
	return m.boot(ctx)
}

// serveThread runs functions on a thread that lives as long as the machine. Its mount namespace holds the machine's
// writes across a reboot. It must also outlive systemd, because the kernel sends the parent-death signal when the
// thread that started a child exits.
func (m *Machine) serveThread() {
	for f := range m.thread {
		f()
	}
}

func (m *Machine) onThread(f func() error) error {
	done := make(chan error)
	m.thread <- func() { done <- f() }
	return <-done
}

func (m *Machine) prepareThread() error {
	if m.options.Network != "" {
		namespace, err := os.Open("/run/netns/" + m.options.Network)
		if err != nil {
			return err
		}
		defer namespace.Close()
		if err := unix.Setns(int(namespace.Fd()), unix.CLONE_NEWNET); err != nil {
			return err
		}
	}
	if err := unix.Unshare(unix.CLONE_NEWNS); err != nil {
		return err
	}
	if err := unix.Mount("", "/", "", unix.MS_REC|unix.MS_PRIVATE, ""); err != nil {
		return err
	}
	return unix.Mount("tmpfs", m.options.Dir, "tmpfs", 0, "mode=755")
}

func (m *Machine) boot(ctx context.Context) error {
	if err := m.start(); err != nil {
		return fmt.Errorf("namespaces for systemd: %w", err)
	}
	for {
		out, err := m.Run(ctx, "systemctl", "is-system-running")
		if state := strings.TrimSpace(out); state == "running" || state == "degraded" {
			return nil
		}
		select {
		case <-time.After(50 * time.Millisecond):
		case <-ctx.Done():
			return fmt.Errorf("boot systemd: %w: %w", ctx.Err(), err)
		}
	}
}

func (m *Machine) start() error {
	hierarchy := "/sys/fs/cgroup"
	if _, err := os.Stat(hierarchy + "/unified"); err == nil { // Hybrid layout with cgroup v1 and v2.
		hierarchy += "/unified"
	}
	var err error
	if m.cgroup, err = os.MkdirTemp(hierarchy, "rollcall-test-"); err != nil {
		return err
	}
	cmd := exec.Command("/bin/sh", "-c", bootScript, bootScript, m.options.Dir, m.cgroup)
	sharesNetwork := !m.options.PrivateNetwork && m.options.Network == ""
	cmd.Env = append(os.Environ(), "SHARES_NETWORK="+strconv.FormatBool(sharesNetwork))
	cmd.Stdout, cmd.Stderr = &m.log, &m.log
	cmd.SysProcAttr = &syscall.SysProcAttr{
		Setsid: true, Pdeathsig: syscall.SIGKILL,
		Cloneflags: syscall.CLONE_NEWPID | syscall.CLONE_NEWNS | syscall.CLONE_NEWIPC | syscall.CLONE_NEWUTS,
	}
	if m.options.PrivateNetwork {
		cmd.SysProcAttr.Cloneflags |= syscall.CLONE_NEWNET
	}
	if err := m.onThread(cmd.Start); err != nil {
		return err
	}
	m.init = cmd
	return nil
}

// PID returns the process ID of the machine's systemd, through which nsenter can enter the machine.
func (m *Machine) PID() int { return m.init.Process.Pid }

// Run runs a command on the machine and returns its combined output.
func (m *Machine) Run(ctx context.Context, command ...string) (string, error) {
	return m.RunWithInput(ctx, nil, command...)
}

// RunWithInput is like Run, but passes input on stdin.
func (m *Machine) RunWithInput(ctx context.Context, input []byte, command ...string) (string, error) {
	args := append([]string{"--target", strconv.Itoa(m.PID()), "--all", "--root", "--wd", "env", "-i",
		"PATH=/usr/sbin:/usr/bin:/sbin:/bin", "HOME=/root", "LANG=C.UTF-8"}, command...)
	cmd := exec.CommandContext(ctx, "nsenter", args...)
	cmd.Stdin = bytes.NewReader(input)
	cmd.WaitDelay = 30 * time.Second // On a busy machine, reading the rest of the output can take seconds.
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
	err := m.powerOff()
	m.discard.Do(func() { close(m.thread) })
	if err != nil {
		return m.log.String() + "\n" + err.Error()
	}
	return m.log.String()
}

func (m *Machine) powerOff() error {
	if m.init != nil {
		// Both fail if systemd has exited already.
		_ = m.init.Process.Kill()
		_ = m.init.Wait()
	}
	return m.removeCgroup()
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
